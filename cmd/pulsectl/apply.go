package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pulsemq/pulsemq/admin/spec"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// applyFlags are the same for diff and apply, so that a pipeline can preview exactly what it runs.
type applyFlags struct {
	file                              string
	prune, standby, allowLoss, enable bool
	commits                           bool // the command is apply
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

func newDiff(s *session) *cobra.Command {
	return s.withClusterFile(&cobra.Command{
		Use:     "diff",
		Short:   "Show what apply would change, and exit with 3 if the cluster differs from the file",
		Example: "  pulsectl diff -f cluster.yaml --prune",
	}, s.diff)
}

func newApply(s *session) *cobra.Command {
	return s.withClusterFile(&cobra.Command{
		Use:   "apply",
		Short: "Make topics, queues, schedules and permissions match a YAML file",
		Long: `Makes the changes that pulsectl diff shows. All topics, group settings and permissions
change together or not at all. Groups start and schedules change afterward. A setting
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

// withClusterFile completes a command that reads a cluster file and compares it with the cluster.
func (s *session) withClusterFile(cmd *cobra.Command, run func(context.Context, *filePlan) error) *cobra.Command {
	flags := applyFlags{commits: cmd.Name() == "apply"}
	flags.register(cmd)
	cmd.Args = noArgument
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		file, err := s.readClusterFile(flags.file)
		if err != nil {
			return err
		}
		return s.withPlan(cmd.Context(), file, &flags, run)
	}
	return cmd
}

func (s *session) diff(_ context.Context, p *filePlan) error {
	s.warnOfRefusals(p)
	changes := slices.Concat(p.Changes, p.Unresolved)
	if err := s.printPlanned(p.file, changes...); err != nil || len(changes) == 0 {
		return err
	}
	return errFindings
}

// warnOfRefusals says why apply would fail although the file is valid, or why that is unknown.
func (s *session) warnOfRefusals(p *filePlan) {
	s.warn(p.file, p.Denials)
	if p.unjudged != nil && len(p.Changes) > 0 {
		s.warn(p.file, []spec.Problem{{Text: "the changes were not checked for errors, permissions or data loss: " + p.unjudged.Error()}})
	} else if p.TooLarge && len(p.Denials) == 0 {
		s.warn(p.file, []spec.Problem{{Text: "the changes are too large for one atomic step, so apply will create the new topics first"}})
	}
}

func (s *session) apply(ctx context.Context, p *filePlan) error {
	if p.unjudged != nil {
		return p.unjudged
	}
	refusals := slices.Clone(p.Denials)
	for _, c := range p.Changes {
		if c.Loss != "" && !p.flags.allowLoss {
			text := fmt.Sprintf("%s %s can lose data: %s; to allow that, add --%s", c.Kind, c.Name, c.Loss, allowLossFlag)
			refusals = append(refusals, spec.Problem{Path: c.Path(), Text: text})
		}
	}
	if err := s.reportProblems(p.file, refusals); err != nil {
		return err
	}
	if p.TooLarge {
		return s.createTopicsFirst(ctx, p)
	}
	undisturbed, err := p.target.Commit(ctx, p.Plan)
	if err != nil {
		return err
	}
	if err := s.printPlanned(p.file, p.Atomic()...); err != nil {
		return err
	}
	s.noteNewUsers(p.Atomic())
	if err := s.runLaterSteps(ctx, p); err != nil {
		return err
	}
	unresolved := p.Unresolved
	if !undisturbed {
		unresolved = append(unresolved, p.newDifferences(ctx)...)
	}
	s.warnOfUnresolved(unresolved)
	return s.reportWithheld(p.file.name, unresolved)
}

// createTopicsFirst shrinks a plan that is too large for one change. It returns spec.ErrStale if that has worked.
func (s *session) createTopicsFirst(ctx context.Context, p *filePlan) error {
	err := p.target.CreateTopicsFirst(ctx, p.Plan, func(created []spec.Change) error {
		p.file.createdTopics = true
		return s.printPlanned(p.file, created...)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", p.file.name, err)
	}
	return spec.ErrStale
}

func (s *session) runLaterSteps(ctx context.Context, p *filePlan) error {
	for _, c := range p.LaterSteps() {
		if err := p.target.Run(ctx, &c); err != nil {
			return fmt.Errorf("%s: %s %s: %w; the topics and permissions match the file, so apply it again to start the remaining groups and schedules",
				p.file.position(p.file.lines.Of(c.Path()...)), c.Kind, printable(c.Name), err)
		}
		if err := s.printPlanned(p.file, c); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) noteNewUsers(changes []spec.Change) {
	for _, c := range changes {
		if a := c.Access(); a != nil && a.Op == proto.AccessOpCreate && access.Kind(c.Name) == access.User {
			fmt.Fprintf(s.err, "note: %s has no password yet; to set one, run pulsectl user rotate %s\n", c.Name, c.Name[len(access.User):])
		}
	}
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

func (s *session) printPlanned(f *clusterFile, changes ...spec.Change) (err error) {
	if f.onlyAccess { // the access commands have their own JSON format
		var all []proto.AccessChange
		for _, c := range changes {
			all = append(all, *c.Access())
		}
		return s.printChanges(all)
	}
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
