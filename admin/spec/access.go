package spec

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// Access is a wanted state of principals, roles, permissions and quotas. Passwords are not compared.
type Access struct {
	// Principals are keyed by name, such as user:shop. They don't include the built-in roles.
	Principals map[string]*access.Entry
	// ACLs are keyed by their own spelling of the principal, such as User:shop.
	ACLs map[string][]access.ACL
	// AllDenies reports that ACLs has every wanted deny, so that pruning may remove the others. A file
	// without ACLs may predate a deny, and doesn't set it.
	AllDenies bool
}

// AccessOptions allow the changes that Access.Changes otherwise leaves out.
type AccessOptions struct {
	// Prune deletes the principals and ACLs that are not wanted. Without it, no deny ends.
	Prune bool
	// Ignore names the principals that Prune leaves alone, with their roles and ACLs.
	Ignore Patterns
	// Enable lifts lockouts. Without it, a disabled principal stays disabled.
	Enable bool
}

// AccessOf returns the state of a policy. The caller may edit the maps, but not the entries.
func AccessOf(p *access.Policy) Access {
	a := Access{Principals: map[string]*access.Entry{}, ACLs: map[string][]access.ACL{}, AllDenies: true}
	for _, e := range p.Entries() {
		if !access.BuiltIn(e.Name) {
			a.Principals[e.Name] = e
		}
	}
	for _, acl := range p.ACLs() {
		a.ACLs[acl.Principal] = append(a.ACLs[acl.Principal], acl)
	}
	return a
}

// Changes lists the changes that make a policy match a, in the order in which to apply them. It leaves out
// those that the options don't allow, which Lockouts, KeptACLs and KeptRoles report.
func (a Access) Changes(actual *access.Policy, o AccessOptions) []proto.AccessChange {
	return actual.KeepingACLs(a.changesByPrincipal(actual, o))
}

func (a Access) changesByPrincipal(actual *access.Policy, o AccessOptions) []proto.AccessChange {
	a, prunes := a.keepingRestrictions(actual, o), o.Prunes(actual)
	// Deleting a principal also deletes its allows, so the wanted ones must be added again.
	remaining := slices.DeleteFunc(slices.Clone(actual.ACLs()), func(acl access.ACL) bool {
		name := access.PrincipalOf(acl.Principal)
		return prunes(name) && !acl.Deny && actual.Entry(name) != nil && a.Principals[name] == nil && !access.BuiltIn(name)
	})
	narrowing, widening := a.aclChanges(remaining, func(acl access.ACL) bool {
		return prunes(access.PrincipalOf(acl.Principal)) && !a.ignoresACL(acl, o)
	})
	return slices.Concat(narrowing, a.principalChanges(actual, prunes), widening)
}

// Prunes returns a function that reports whether pruning applies to a principal.
func (o AccessOptions) Prunes(actual *access.Policy) func(name string) bool {
	neededRoles := map[string]bool{}
	for _, e := range actual.Entries() {
		for _, role := range e.Roles {
			neededRoles[role] = neededRoles[role] || o.ignores(e.Name)
		}
	}
	return func(name string) bool { return o.Prune && !o.ignores(name) && !neededRoles[name] }
}

// ignores accepts an ACL's spelling of a principal too.
func (o AccessOptions) ignores(name string) bool {
	return slices.ContainsFunc(o.Ignore, func(pattern string) bool { return Patterns{access.PrincipalOf(pattern)}.Match(name) })
}

// principalChanges creates roles before it assigns them.
func (a Access) principalChanges(actual *access.Policy, prunes func(name string) bool) []proto.AccessChange {
	var first, rest []proto.AccessChange
	for _, name := range slices.Sorted(maps.Keys(a.Principals)) {
		has := actual.Entry(name)
		if has == nil && access.MustBeCreated(name) {
			first = append(first, proto.AccessChange{Op: proto.AccessOpCreate, Principal: name})
		}
		rest = append(rest, entryChanges(cmp.Or(has, new(access.Entry)), a.Principals[name])...)
	}
	for _, e := range actual.Entries() {
		if prunes(e.Name) && a.Principals[e.Name] == nil && !access.BuiltIn(e.Name) {
			rest = append(rest, proto.AccessChange{Op: proto.AccessOpDelete, Principal: e.Name})
		}
	}
	return append(first, rest...)
}

func entryChanges(has, wanted *access.Entry) (changes []proto.AccessChange) {
	add := func(c proto.AccessChange) {
		c.Principal = wanted.Name
		changes = append(changes, c)
	}
	onlyIn := func(a, b *access.Entry, ofGrant, ofRole proto.AccessOp) {
		for _, g := range a.Grants {
			if access.IndexOfGrant(b.Grants, &g) < 0 {
				add(proto.AccessChange{Op: ofGrant, Grant: &g})
			}
		}
		for _, role := range a.Roles {
			if !slices.Contains(b.Roles, role) {
				add(proto.AccessChange{Op: ofRole, Role: role})
			}
		}
	}
	onlyIn(has, wanted, proto.AccessOpRevoke, proto.AccessOpUnassign)
	onlyIn(wanted, has, proto.AccessOpGrant, proto.AccessOpAssign)
	if has.Quota != wanted.Quota {
		for _, c := range access.QuotaChanges(wanted.Name, has.Quota, wanted.Quota) {
			add(c)
		}
	}
	if wanted.Disabled && !has.Disabled {
		add(proto.AccessChange{Op: proto.AccessOpDisable})
	} else if has.Disabled && !wanted.Disabled {
		add(proto.AccessChange{Op: proto.AccessOpEnable})
	}
	return changes
}

// aclChanges lists the changes that give the wanted principals exactly their wanted allows. With pruning,
// other principals lose theirs. A deny is removed only by pruning with AllDenies.
//
// Deleting a principal deletes its allows, so the changes that widen access must follow those of the principals.
func (a Access) aclChanges(stored []access.ACL, prunes func(access.ACL) bool) (narrowing, widening []proto.AccessChange) {
	add := func(op proto.AccessOp, acl access.ACL) {
		if c := (proto.AccessChange{Op: op, ACL: &acl}); acl.Deny == (op == proto.AccessOpAddACL) {
			narrowing = append(narrowing, c)
		} else {
			widening = append(widening, c)
		}
	}
	var all []access.ACL
	for _, acls := range a.ACLs {
		all = append(all, acls...)
	}
	slices.SortFunc(all, access.CompareACLs)
	all = slices.Compact(all)
	for _, acl := range all {
		if _, exists := slices.BinarySearchFunc(stored, acl, access.CompareACLs); !exists {
			add(proto.AccessOpAddACL, acl)
		}
	}
	for _, acl := range stored {
		pruned := prunes(acl)
		_, kept := slices.BinarySearchFunc(all, acl, access.CompareACLs)
		if !kept && (acl.Deny && pruned && a.AllDenies || !acl.Deny && (pruned || a.lists(acl.Principal))) {
			add(proto.AccessOpRemoveACL, acl)
		}
	}
	return narrowing, widening
}

// lists reports whether an ACL's principal is wanted, in either spelling.
func (a Access) lists(principal string) bool {
	return a.ACLs[principal] != nil || a.Principals[access.PrincipalOf(principal)] != nil
}
