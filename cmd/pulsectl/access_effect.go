package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// checkEffects rejects changes if one of them is a lockout, deny or grant that would have no effect.
func (s *session) checkEffects(ctx context.Context, changes []proto.AccessChange) error {
	if !slices.ContainsFunc(changes, access.MayLackEffect) {
		return nil
	}
	_, policy, err := s.describeAccess(ctx)
	if err != nil {
		return err
	}
	return policy.CheckEffects(changes)
}

// reportStillAllowed fails if other grants or ACLs still give the access that changes have removed.
func (s *session) reportStillAllowed(ctx context.Context, changes []proto.AccessChange) (err error) {
	if !slices.ContainsFunc(changes, access.RemovesAccess) {
		return nil
	}
	p, err := s.wholePolicy(ctx)
	if err != nil { // the caller may have revoked its own permission
		fmt.Fprintf(s.err, "pulsectl: the change was made, but the search for other rules that give the same access failed: %v\n", err)
		return errFindings
	}
	for _, c := range changes {
		principal, _ := access.ChangedPrincipal(&c)
		for _, rule := range p.StillAllowing(c) {
			fmt.Fprintf(s.err, "pulsectl: %s still has access through another rule: %s\n", principal, rule)
			err = errFindings
		}
	}
	return err
}

// checkNewRestrictions rejects a file's new lockouts and denies that stop nobody, unless a deny has matches_nothing.
func (p *accessPlan) checkNewRestrictions(after *access.Policy) {
	for i := range p.changes {
		c := &p.changes[i]
		name, _ := describeAccessChange(c)
		switch err := after.CheckEffect(c); {
		case c.Op == proto.AccessOpDisable:
			p.addProblem(err, name)
		case err != nil && c.ACL != nil && !p.checked[*c.ACL]:
			p.addProblem(fmt.Errorf("%w; to keep a deny that has no effect, add matches_nothing: true", err), name)
		}
	}
}
