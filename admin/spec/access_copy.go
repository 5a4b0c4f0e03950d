package spec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// AccessCopy makes one cluster's principals, passwords, permissions and quotas match another's. Both policies must
// include their password verifiers.
type AccessCopy struct {
	From, To *access.Policy
	// Caller is the identity that changes To. It is never changed itself.
	Caller access.Identity
	// Keep names other principals that belong to To, and are never changed.
	Keep []string
	// Copied names the administrators that are known to be copies, from AccessPlan.Copied. Any other
	// administrator that differs could be To's own, so it is not changed.
	Copied []string
}

// AccessPlan is the result of AccessCopy.Plan. Its lists of names are sorted.
type AccessPlan struct {
	// Changes must be applied in order. They include password verifiers, so show them with access.ChangeText.
	Changes []proto.AccessChange
	// Kept lists the principals that differ, but are the caller or are in AccessCopy.Keep.
	Kept []string
	// Held lists the other administrators and their roles that differ, and that Changes leaves as they are.
	// A revocation may be missing there, so an operator must be told.
	Held []string
	// Withheld lists the assignments that Changes leaves out, as "PRINCIPAL: ROLE". Their roles keep the
	// destination's permissions, and are in Held.
	Withheld []string
	// Copied lists the administrators that match the source after the changes.
	Copied []string

	to *access.Policy
}

// PolicyOf returns the policy that a broker has described.
func PolicyOf(principals []access.Entry, acls []access.ACL) (*access.Policy, error) {
	p, err := access.NewPolicy(principals)
	if err != nil {
		return nil, err
	}
	return p.WithACLs(acls), nil
}

// ErrNoPrincipals means that a copy would only delete.
var ErrNoPrincipals = errors.New("there are no users or other principals to copy")

// Plan compares the two policies. It fails if the source is empty, or if the result would lock out the caller or
// an administrator that is not changed.
func (c AccessCopy) Plan(now time.Time) (*AccessPlan, error) {
	wanted := AccessOf(c.From)
	if len(wanted.Principals)+len(wanted.ACLs) == 0 {
		return nil, ErrNoPrincipals
	}
	differing := ChangedPrincipals(wanted.changesWithPasswords(c.To, now))
	own, protected := c.protected(differing)
	wanted.keep(c.To, protected)
	withheld, withheldRoles := wanted.withhold(c.To, func(role string) bool { return protected[role] && slices.Contains(differing, role) })
	result, err := wanted.policy()
	if err == nil {
		err = c.checkLockout(result, protected)
	}
	if err != nil {
		return nil, err
	}
	plan := &AccessPlan{Changes: wanted.changesWithPasswords(c.To, now), Withheld: withheld, to: c.To}
	for _, name := range differing {
		if own[name] && !withheldRoles[name] {
			plan.Kept = append(plan.Kept, name)
		} else if protected[name] {
			plan.Held = append(plan.Held, name)
		}
	}
	plan.Copied = slices.DeleteFunc(Administrators(result), func(name string) bool { return protected[name] })
	return plan, nil
}

// protected returns the principals that must not change. own is the part that is known to belong to the destination.
func (c AccessCopy) protected(differing []string) (own, all map[string]bool) {
	own, all = map[string]bool{c.Caller.Name: true}, map[string]bool{}
	for _, name := range c.Keep {
		// The source's users may need a role that the destination doesn't have yet.
		own[name] = access.Kind(name) != access.Role || c.To.Entry(name) != nil
	}
	for _, name := range Administrators(c.To) {
		if slices.Contains(c.Caller.Groups, name) {
			own[name] = true
		} else if slices.Contains(differing, name) && !slices.Contains(c.Copied, name) {
			all[name] = true
		}
	}
	maps.Copy(all, own)
	for _, e := range c.To.Entries() {
		if !all[e.Name] || slices.Contains(e.Roles, access.RoleAdmin) { // the admin role needs no other
			continue
		}
		for _, role := range e.Roles {
			all[role] = true
			own[role] = own[role] || own[e.Name] && c.From.Entry(role) == nil
		}
	}
	return own, all
}

// checkLockout finds a deny, or a missing allow, that applies to more than one principal.
func (c AccessCopy) checkLockout(result *access.Policy, protected map[string]bool) error {
	identities := []access.Identity{c.Caller}
	for _, name := range Administrators(c.To) {
		if protected[name] {
			identities = append(identities, access.Identity{Name: name})
		}
	}
	for _, id := range identities {
		if c.To.Permissions(&id).IsAdmin() && !result.Permissions(&id).IsAdmin() {
			return fmt.Errorf("the copied ACLs would take the secure permission from %s; give it the admin role, to which no deny applies", id.Name)
		}
	}
	return nil
}

// Administrators lists the enabled principals that may manage users, in order. It leaves out roles.
func Administrators(p *access.Policy) (names []string) {
	for _, e := range p.Entries() {
		if p.Permissions(&access.Identity{Name: e.Name}).IsAdmin() {
			names = append(names, e.Name)
		}
	}
	for _, acl := range p.ACLs() { // these may need a host, or have no entry
		if !acl.Deny && acl.Resource == proto.ACLResourceCluster && access.ACLAffects(&acl, proto.ResourceCluster, "", proto.RightSecure) {
			names = append(names, access.PrincipalOf(acl.Principal))
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		e := p.Entry(name)
		return access.Kind(name) == access.Role || name == access.Default || e != nil && e.Disabled
	})
}

// keep makes the wanted state of some principals their actual state.
func (a Access) keep(actual *access.Policy, names map[string]bool) {
	maps.DeleteFunc(a.Principals, func(name string, _ *access.Entry) bool { return names[name] })
	maps.DeleteFunc(a.ACLs, func(name string, _ []access.ACL) bool { return names[access.PrincipalOf(name)] })
	has := AccessOf(actual)
	for name, e := range has.Principals {
		if names[name] {
			a.Principals[name] = e
		}
	}
	for name, acls := range has.ACLs {
		if names[access.PrincipalOf(name)] {
			a.ACLs[name] = acls
		}
	}
}

// withhold removes the new assignments of some roles from the wanted state, and returns them and their roles.
// Enabling a principal counts as assigning its roles.
func (a Access) withhold(actual *access.Policy, applies func(role string) bool) (assignments []string, roles map[string]bool) {
	roles = map[string]bool{}
	for name, e := range a.Principals {
		has, wanted := actual.Entry(name), *e
		wanted.Roles = slices.DeleteFunc(slices.Clone(e.Roles), func(role string) bool {
			isNew := has == nil || !slices.Contains(has.Roles, role) || has.Disabled && !e.Disabled
			if !isNew || !applies(role) {
				return false
			}
			assignments, roles[role] = append(assignments, name+": "+role), true
			return true
		})
		a.Principals[name] = &wanted
	}
	slices.Sort(assignments)
	return assignments, roles
}

func (a Access) policy() (*access.Policy, error) {
	var entries []access.Entry
	for _, name := range slices.Sorted(maps.Keys(a.Principals)) {
		entries = append(entries, *a.Principals[name])
	}
	return PolicyOf(entries, slices.Concat(slices.Collect(maps.Values(a.ACLs))...))
}

// changesWithPasswords lists all changes that make a policy match a. A long plan is not atomic, so an existing user
// gets its password before any new permission, and a new user gets it after any lockout.
func (a Access) changesWithPasswords(actual *access.Policy, now time.Time) []proto.AccessChange {
	var first, last []proto.AccessChange
	for _, name := range slices.Sorted(maps.Keys(a.Principals)) {
		has := actual.Entry(name)
		if changes := passwordChanges(cmp.Or(has, new(access.Entry)), a.Principals[name], now); has != nil {
			first = append(first, changes...)
		} else {
			last = append(last, changes...)
		}
	}
	return slices.Concat(first, a.copyChanges(actual, AccessOptions{Prune: true, Enable: true}), last)
}

// ChangedPrincipals lists the principals that changes are about, in order.
func ChangedPrincipals(changes []proto.AccessChange) (names []string) {
	for i := range changes {
		name, _ := access.ChangedPrincipal(&changes[i])
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Revocations returns the changes that take access away. They can be applied even if the cluster rejects the others.
func (p *AccessPlan) Revocations() []proto.AccessChange {
	return p.to.KeepingACLs(slices.DeleteFunc(slices.Clone(p.Changes), func(c proto.AccessChange) bool {
		switch e := p.to.Entry(c.Principal); c.Op {
		case proto.AccessOpRevoke, proto.AccessOpUnassign:
			return false
		case proto.AccessOpSetSecret, proto.AccessOpSetVerifier, proto.AccessOpDropOldSecret:
			return e == nil
		case proto.AccessOpDisable:
			return e == nil && access.MustBeCreated(c.Principal)
		case proto.AccessOpDelete: // a deleted token or certificate is no longer locked out
			return e.Disabled && !access.MustBeCreated(c.Principal)
		case proto.AccessOpAddACL, proto.AccessOpRemoveACL:
			return c.ACL.Deny != (c.Op == proto.AccessOpAddACL)
		}
		return true
	}))
}
