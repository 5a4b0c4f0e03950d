package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/pulsemq/pulsemq/admin/operate"
	"github.com/pulsemq/pulsemq/admin/spec"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// accessPlan is the difference between a policy and the access section of a file.
type accessPlan struct {
	changes  []proto.AccessChange
	lockouts []string // see spec.Access.Lockouts
	problems []spec.Problem
}

func (p *accessPlan) addProblem(err error, keys ...string) {
	if err != nil {
		p.problems = append(p.problems, spec.Problem{Path: append([]string{"access"}, keys...), Text: err.Error()})
	}
}

func planFileAccess(all map[string]declaration, actual *access.Policy, o spec.AccessOptions) (p accessPlan) {
	wanted := newWantedAccess()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		before := len(p.problems)
		p.checkLists(all, name, actual, o.Prune)
		if err := addDeclaration(wanted, all, name); len(p.problems) == before {
			p.addProblem(err, name)
		}
	}
	if len(p.problems) > 0 {
		return p
	}
	if p.changes = wanted.Changes(actual, o); !o.Enable {
		p.lockouts = wanted.Lockouts(actual, o.Prune)
	}
	if after := p.rehearse(actual); after != nil {
		for name, d := range all {
			p.addProblem(cmp.Or(checkRoleLimits(d.Quota, roleLimitsFor(after, name)),
				d.Quota.checkUnlimited(defaultsFor(after, name))), name, "quota")
		}
	}
	return p
}

// checkLists checks each of a principal's roles, grants and ACLs, so that an error has the item's line.
func (p *accessPlan) checkLists(all map[string]declaration, name string, actual *access.Policy, prune bool) {
	d := all[name]
	for i, role := range d.Roles {
		role = principalOf(access.Role, role)
		if _, listed := all[role]; !listed && !access.BuiltIn(role) && (prune || actual.Entry(role) == nil) {
			p.addProblem(fmt.Errorf("%s is not in the file: correct the name, or add the role", role), name, "roles", strconv.Itoa(i+1))
		}
	}
	for i, grant := range d.Grants {
		if _, err := access.ParseGrant(grant); err != nil {
			p.addProblem(fmt.Errorf("grant %q: %w", grant, err), name, "grants", strconv.Itoa(i+1))
		}
	}
	for i, rule := range d.ACLs {
		_, err := parseACL(operate.ACL{Principal: name, ACLRule: rule})
		p.addProblem(err, name, "acls", strconv.Itoa(i+1))
	}
	p.addProblem(d.Quota.applyTo(new(proto.AccessQuota)), name, "quota")
}

// rehearse applies the changes to a copy of the policy, because the broker has no dry run for them.
// It returns nil if a change is rejected.
func (p *accessPlan) rehearse(actual *access.Policy) *access.Policy {
	if len(p.changes) == 0 {
		return actual
	}
	policy := afterFirstUser(actual)
	for _, some := range pulsemq.SplitAccessChanges(p.changes) {
		next, err := policy.Apply(&access.Alteration{Changes: some})
		if err != nil {
			p.addProblem(err, rejectedPrincipal(policy, some))
			return nil
		}
		policy = next
	}
	if hasUsers(policy) && !hasUsers(actual) && !policy.HasAdministrator() || actual.Manageable() && !policy.Manageable() {
		p.addProblem(errors.New("the cluster would have no administrator: give a principal roles: [admin]"))
	}
	return policy
}

func hasUsers(p *access.Policy) bool {
	return slices.ContainsFunc(p.Entries(), func(e *access.Entry) bool { return access.Kind(e.Name) == access.User })
}

// afterFirstUser returns an equal policy that has had a user, so that its changes can be applied one at a time.
func afterFirstUser(p *access.Policy) *access.Policy {
	const name = access.User + "pulsectl-dry-run"
	for _, changes := range [][]proto.AccessChange{
		{{Op: proto.AccessOpCreate, Principal: name}, {Op: proto.AccessOpAssign, Principal: name, Role: access.RoleAdmin}},
		{{Op: proto.AccessOpDelete, Principal: name}},
	} {
		next, err := p.Apply(&access.Alteration{Changes: changes})
		if err != nil {
			break
		}
		p = next
	}
	return p
}

// rejectedPrincipal returns the principal of the first change that a policy rejects.
func rejectedPrincipal(p *access.Policy, changes []proto.AccessChange) string {
	for i := range changes {
		next, err := p.Apply(&access.Alteration{Changes: changes[i : i+1]})
		if err != nil {
			return changes[i].Principal
		}
		p = next
	}
	return ""
}

func describeAccessChanges(changes []proto.AccessChange) (described []spec.Change) {
	for i := range changes {
		name, text := describeAccessChange(&changes[i])
		described = append(described, spec.Change{Kind: spec.KindPrincipal, Name: name, Text: text})
	}
	return described
}

func (s *session) applyAccess(ctx context.Context, a *pulsemq.Admin, p *accessPlan) error {
	s.warnOfUnmatchedACLs(p.changes)
	for _, some := range pulsemq.SplitAccessChanges(p.changes) {
		request, cancel := context.WithTimeout(ctx, s.timeout)
		err := a.AlterAccess(request, some...)
		if cancel(); err != nil {
			return fmt.Errorf("change access: %w; apply the file again to make the remaining changes", err)
		}
		if err := s.printPlanned(describeAccessChanges(some)...); err != nil {
			return err
		}
	}
	for _, c := range p.changes {
		if name := c.Principal; c.Op == proto.AccessOpCreate && access.Kind(name) == access.User {
			fmt.Fprintf(s.err, "note: %s has no password yet; to set one, run pulsectl user rotate %s\n", name, name[len(access.User):])
		}
	}
	s.warnOfLockouts(p.lockouts)
	return nil
}
