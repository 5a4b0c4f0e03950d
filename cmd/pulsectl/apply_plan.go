package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/admin/mirror"
	"github.com/pulsemq/pulsemq/admin/spec"
)

// A plan that has become stale is recomputed, after a pause that grows with each attempt.
const (
	planAttemptsMax = 10
	planRetryPause  = 50 * time.Millisecond
)

// filePlan is the difference between a cluster and a file.
type filePlan struct {
	*spec.Plan
	file   *clusterFile
	flags  *applyFlags
	target spec.Target
	// unjudged is spec.ErrOldBroker if the broker can't validate the plan.
	unjudged error
}

// withPlan compares a file with the cluster, has the broker judge the changes, and calls run. It starts over if the
// plan becomes stale.
func (s *session) withPlan(ctx context.Context, file *clusterFile, flags *applyFlags, run func(context.Context, *filePlan) error) error {
	client, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	target := spec.Target{Admin: client.Admin(), Timeout: s.timeout}
	for attempt := 1; ; attempt++ {
		p, err := s.judgedPlan(ctx, target, file, flags)
		if err == nil {
			err = run(ctx, p)
		}
		if !errors.Is(err, spec.ErrStale) {
			return err
		}
		if attempt == planAttemptsMax {
			return fmt.Errorf("%w; %s, so try again later", err, file.outcome())
		}
		select {
		case <-time.After(time.Duration(attempt) * planRetryPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// judgedPlan returns a plan without problems, and prints its notes and warnings.
func (s *session) judgedPlan(ctx context.Context, target spec.Target, file *clusterFile, flags *applyFlags) (*filePlan, error) {
	p := &filePlan{file: file, flags: flags, target: target}
	epoch, err := target.Epoch(ctx)
	if errors.Is(err, spec.ErrOldBroker) {
		p.unjudged = err
	} else if err != nil {
		return nil, err
	}
	if p.Plan, err = p.compare(ctx); err != nil {
		return nil, err
	}
	if flags.commits { // a preview is useful even if the cluster has changed since
		p.Epoch = epoch
	}
	if len(p.Problems) == 0 && p.unjudged == nil { // the broker would repeat some of them
		if err := target.Validate(ctx, p.Plan); err != nil {
			return nil, err
		}
	}
	if err := s.reportProblems(file, p.Problems); err != nil {
		return nil, err
	}
	for _, note := range p.Notes {
		s.printOnce(file, "note: "+note)
	}
	s.warn(file, p.Warnings)
	return p, nil
}

// compare reads the cluster, and returns a new plan for all of the file's sections.
func (p *filePlan) compare(ctx context.Context) (*spec.Plan, error) {
	file, flags, plan := p.file, p.flags, new(spec.Plan)
	reader, err := p.target.Reader(ctx)
	if err != nil {
		return nil, err
	}
	if file.onlyAccess && !reader.SeesPolicy {
		return nil, lacksSecure(reader.Name)
	}
	if file.Topics != nil || file.Queues != nil || file.Groups != nil {
		o := spec.Options{Prune: flags.prune, Ignore: file.Ignore, Standby: flags.standby,
			Mirrored: mirror.CopiesSetting, Selects: mirror.SelectsTopic, Reader: reader}
		if plan, err = p.target.Plan(ctx, file.Cluster, o); err != nil {
			return nil, err
		}
	}
	for _, c := range plan.Changes {
		if reason := cronAmbiguity(c.Cron); reason != "" {
			plan.Problems = append(plan.Problems, spec.Problem{Path: c.Path(), Text: reason})
		}
	}
	if file.Access == nil {
		return plan, nil
	}
	a := planAccess(file, &reader, spec.AccessOptions{Prune: flags.prune, Ignore: file.Ignore.Principals, Enable: flags.enable})
	plan.AddAccess(a.changes, describeAccessChange)
	plan.Unresolved, plan.Problems = append(plan.Unresolved, a.unresolved...), append(plan.Problems, a.problems...)
	plan.Denials, plan.Warnings = append(plan.Denials, a.refusals...), append(plan.Warnings, a.warnings...)
	return plan, nil
}

// newDifferences compares the file again after a plan was applied, and returns the differences that other clients have
// caused meanwhile. It skips the changes that the caller was allowed to make, but may not see.
func (p *filePlan) newDifferences(ctx context.Context) (found []spec.Change) {
	now, err := p.compare(ctx)
	if err == nil && len(now.Problems) > 0 {
		err = errors.New(now.Problems[0].Text)
	}
	if err != nil {
		return []spec.Change{{Kind: spec.KindPrincipal, Name: "the cluster", Unresolved: true,
			Text: fmt.Sprintf("has had other changes meanwhile, and could not be compared again: %v", err)}}
	}
	key := func(c spec.Change) [3]string { return [3]string{c.Kind, c.Name, c.Text} }
	known := map[[3]string]bool{}
	for _, c := range slices.Concat(p.Changes, p.Unresolved) {
		known[key(c)] = c.Unresolved || c.Hidden()
	}
	for _, c := range slices.Concat(now.Changes, now.Unresolved) {
		if known[key(c)] {
			continue
		}
		if !c.Unresolved {
			c.Text = "was changed by another client meanwhile; apply the file again to " + c.Text
		}
		found = append(found, c)
	}
	return found
}
