package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/mirror"
	"github.com/pulsemq/pulsemq/admin/spec"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// applyFlags are the same for diff and apply, so that a pipeline can preview exactly what it runs.
type applyFlags struct {
	file                              string
	prune, standby, allowLoss, enable bool
}

const (
	allowLossFlag = "allow-data-loss"
	enableFlag    = "enable-principals"
	enableUsage   = "enable the disabled principals that the file doesn't list as disabled"
)

func (f *applyFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVarP(&f.file, "file", "f", "", "YAML `file` in the format that export prints, or - for standard input")
	_ = cmd.MarkFlagRequired("file")
	flags.BoolVar(&f.prune, "prune", false, "remove the topics, schedules, group settings, principals and ACLs that the file's sections don't list or ignore")
	flags.BoolVar(&f.standby, "standby", false, "leave topics, groups and schedules to a mirror")
	flags.BoolVar(&f.allowLoss, allowLossFlag, false, "allow changes that lose or reorder messages, such as a shorter retention")
	flags.BoolVar(&f.enable, enableFlag, false, enableUsage)
}

// filePlan is the difference between a cluster and a file.
type filePlan struct {
	file   *clusterFile
	target spec.Target
	*spec.Plan
	access accessPlan
}

func newDiff(s *session) *cobra.Command {
	return s.withPlan(&cobra.Command{
		Use:     "diff",
		Short:   "Show what apply would change, and exit with 3 if the cluster differs from the file",
		Example: "  pulsectl diff -f cluster.yaml --prune",
	}, s.diff)
}

func newApply(s *session) *cobra.Command {
	return s.withPlan(&cobra.Command{
		Use:   "apply",
		Short: "Make topics, queues, schedules and permissions match a YAML file",
		Long: `Checks the whole file, and then makes the changes that pulsectl diff shows. A setting
that the file leaves out of a topic or group returns to its default.

If a change would lose or reorder messages, nothing is changed without --` + allowLossFlag + `.
Nothing is changed if you lack a permission, either. A deny stays without --prune, and a
disabled principal stays disabled without --` + enableFlag + `.

If a difference remains, or a part of the file could not be compared, apply makes all
other changes and exits with 3.

The file has no passwords. Give each new user one with pulsectl user rotate.`,
		Example: `  pulsectl apply -f cluster.yaml
  pulsectl --profile standby apply -f cluster.yaml --standby`,
	}, s.apply)
}

// withPlan completes a command that checks a file and compares it with the cluster.
func (s *session) withPlan(cmd *cobra.Command, run func(context.Context, *filePlan, *applyFlags) error) *cobra.Command {
	var flags applyFlags
	flags.register(cmd)
	cmd.Args = noArgument
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		file, err := s.readClusterFile(flags.file)
		if err != nil {
			return err
		}
		client, review, err := s.connectForReview(cmd.Context())
		if err != nil {
			return err
		}
		defer client.Close()
		plan, err := s.planFile(cmd.Context(), client.Admin(), review, file, &flags)
		if err != nil {
			return err
		}
		for _, note := range plan.Notes {
			fmt.Fprintln(s.err, "note:", note)
		}
		s.warn(file, plan.warnings())
		return run(cmd.Context(), plan, &flags)
	}
	return cmd
}

func (s *session) planFile(ctx context.Context, a *pulsemq.Admin, r accessReview, file *clusterFile, flags *applyFlags) (_ *filePlan, err error) {
	p := &filePlan{file: file, target: spec.Target{Admin: a, Timeout: s.timeout}, Plan: new(spec.Plan)}
	switch {
	case file.Access == nil:
	case r.complete():
		p.access = planFileAccess(file.Access, r.policy, &r.caller,
			spec.AccessOptions{Prune: flags.prune, Ignore: file.Ignore.Principals, Enable: flags.enable})
		p.access.requireSecure(r)
	default:
		p.access.declared(file.Access, func(string) bool { return true })
		p.access.leave("access", "not compared, because "+r.lacksReview().Error())
		p.access.refusals = append(p.access.refusals, accessProblem(lacksSecure(r.Access).Error()))
	}
	if file.Topics != nil || file.Queues != nil || file.Groups != nil {
		o := spec.Options{Prune: flags.prune, Ignore: file.Ignore, Standby: flags.standby,
			Mirrored: mirror.CopiesSetting, Selects: mirror.SelectsTopic, Caller: r.caller}
		if p.Plan, err = p.target.Plan(ctx, file.Cluster, o); err != nil {
			return nil, err
		}
	}
	for _, c := range p.Changes {
		if reason := cronAmbiguity(c.Cron); reason != "" {
			p.Problems = append(p.Problems, spec.Problem{Path: c.Path(), Text: reason})
		}
	}
	return p, s.reportProblems(file, append(p.Problems, p.access.problems...))
}

func (p *filePlan) warnings() []spec.Problem { return slices.Concat(p.Warnings, p.access.warnings) }

func (s *session) diff(_ context.Context, p *filePlan, _ *applyFlags) error {
	s.warn(p.file, slices.Concat(p.Denials, p.access.refusals))
	changes := slices.Concat(p.Changes, describeAccessChanges(p.access.changes), p.Unresolved, p.access.unresolved)
	if err := s.printPlanned(changes...); err != nil || len(changes) == 0 {
		return err
	}
	return errFindings
}

// apply changes access last, because that can end the caller's own permissions.
func (s *session) apply(ctx context.Context, p *filePlan, flags *applyFlags) error {
	refusals := slices.Concat(p.Denials, p.access.refusals)
	for _, c := range p.Changes {
		if c.Loss != "" && !flags.allowLoss {
			text := fmt.Sprintf("%s %s can lose data: %s; to allow that, add --%s", c.Kind, c.Name, c.Loss, allowLossFlag)
			refusals = append(refusals, spec.Problem{Path: c.Path(), Text: text})
		}
	}
	if err := s.reportProblems(p.file, refusals); err != nil {
		return err
	}
	for _, c := range p.Changes {
		if err := p.target.Apply(ctx, &c); err != nil {
			return fmt.Errorf("%s: %s %s: %w; apply the file again to make the remaining changes",
				p.file.position(p.file.lines.Of(c.Path()...)), c.Kind, printable(c.Name), err)
		}
		if err := s.printPlanned(c); err != nil {
			return err
		}
	}
	unresolved := slices.Concat(p.Unresolved, p.access.unresolved)
	s.warnOfUnresolved(unresolved)
	if err := s.applyAccess(ctx, p.target.Admin, p.access.changes); err != nil {
		return err
	}
	return s.reportWithheld(p.file.name, unresolved)
}

// reportWithheld fails an apply that left a difference, or could not compare everything, so that a pipeline doesn't take it for done.
// It comes last, because one such change must not keep the others, such as a revoked permission, from taking effect.
func (s *session) reportWithheld(file string, unresolved []spec.Change) error {
	var subjects []string
	for _, c := range unresolved {
		subjects = append(subjects, subjectOf(c))
	}
	if len(subjects) == 0 {
		return nil
	}
	fmt.Fprintln(s.err, "pulsectl:", printable(fmt.Sprintf("%s was only partly applied: see the warnings about %s", file, strings.Join(slices.Compact(subjects), ", "))))
	return errFindings
}

func (s *session) warnOfUnresolved(differences []spec.Change) {
	for _, c := range differences {
		fmt.Fprintln(s.err, "warning:", printable(subjectOf(c)+" "+c.Text))
	}
}

func subjectOf(c spec.Change) string {
	if c.Kind == spec.KindPrincipal { // a principal's name includes its kind
		return c.Name
	}
	return c.Kind + " " + c.Name
}

func (s *session) printPlanned(changes ...spec.Change) (err error) {
	if s.output == outputJSON {
		return printJSON(s, changes...)
	}
	for _, c := range changes {
		line := subjectOf(c) + ": " + c.Text
		if c.Loss != "" {
			line += " [can lose data: " + c.Loss + "]"
		}
		_, failure := fmt.Fprintln(s.out, printable(line))
		err = errors.Join(err, failure)
	}
	return err
}
