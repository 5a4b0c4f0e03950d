package spec

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
)

// An operator can restrict a principal in three ways: by disabling it, with a deny, and with a role that has
// a deny. The restriction may be newer than the wanted state, so it ends only if an option allows that.

// Lockouts lists the disabled principals that only AccessOptions.Enable would let in again. Deleting a
// disabled certificate or token lets it in, because it needs no entry to authenticate.
func (a Access) Lockouts(actual *access.Policy, o AccessOptions) (names []string) {
	prunes := o.Prunes(actual)
	for _, e := range actual.Entries() {
		wanted := a.Principals[e.Name]
		enabled := wanted != nil && !wanted.Disabled
		deleted := wanted == nil && prunes(e.Name) && !access.MustBeCreated(e.Name)
		if e.Disabled && !o.Enable && (enabled || deleted) {
			names = append(names, e.Name)
		}
	}
	return names
}

// KeptACLs lists the unwanted ACLs that Changes leaves in place, of the principals that are wanted or pruned. They
// are denies, and allows for the subject of a wanted certificate. Other certificates can have the same name, so
// only pruning removes those.
func (a Access) KeptACLs(actual *access.Policy, o AccessOptions) (kept []access.ACL) {
	prunes, wanted := o.Prunes(actual), map[access.ACL]bool{}
	for _, acls := range a.ACLs {
		for _, acl := range acls {
			wanted[acl] = true
		}
	}
	for _, acl := range actual.ACLs() {
		pruned, listed := prunes(access.PrincipalOf(acl.Principal)), a.lists(acl.Principal)
		removed := acl.Deny && pruned && a.AllDenies || !acl.Deny && (pruned || listed)
		if wanted[acl] || removed || a.ignoresACL(acl, o) {
			continue
		}
		if pruned || listed || slices.ContainsFunc(namesOf(acl), func(name string) bool { return a.Principals[name] != nil }) {
			kept = append(kept, acl)
		}
	}
	return kept
}

// KeptRole is an unwanted assignment of a role that has a deny.
type KeptRole struct {
	Principal, Role string
	Allows          bool // the role also gives access, so keeping it is not safe either
}

// KeptRoles lists the assignments that Changes leaves in place, because removing them would end a deny.
func (a Access) KeptRoles(actual *access.Policy, o AccessOptions) []KeptRole {
	return slices.DeleteFunc(a.rolesWithDenies(actual, o), func(k KeptRole) bool { return o.Prune && k.Allows })
}

// PrunedRoles lists the assignments that pruning removes without AllDenies, although that ends a deny. Their roles
// also give access, which must end.
func (a Access) PrunedRoles(actual *access.Policy, o AccessOptions) []KeptRole {
	return slices.DeleteFunc(a.rolesWithDenies(actual, o), func(k KeptRole) bool { return !o.Prune || !k.Allows })
}

// rolesWithDenies lists the unwanted assignments of the roles that have a deny, unless pruning may end any deny.
func (a Access) rolesWithDenies(actual *access.Policy, o AccessOptions) (kept []KeptRole) {
	if o.Prune && a.AllDenies {
		return nil
	}
	prunes, denies, allows := o.Prunes(actual), map[string]bool{}, map[string]bool{}
	for _, acl := range actual.ACLs() {
		name := access.PrincipalOf(acl.Principal)
		denies[name], allows[name] = denies[name] || acl.Deny, allows[name] || !acl.Deny && !prunes(name)
	}
	for _, k := range a.unwantedRoles(actual, prunes) {
		// No deny applies to the admin role.
		if !denies[k.Role] || k.Role == access.RoleAdmin || a.ignoresRole(k.Role, o) {
			continue
		}
		role := a.Principals[k.Role]
		if role == nil && (!prunes(k.Role) || access.BuiltIn(k.Role)) {
			role = actual.Entry(k.Role)
		}
		k.Allows = allows[k.Role] || role != nil && len(role.Grants) > 0
		kept = append(kept, k)
	}
	return kept
}

// unwantedRoles lists the unwanted assignments of the principals that are wanted, and of those that are pruned
// but need no entry to authenticate.
func (a Access) unwantedRoles(actual *access.Policy, prunes func(name string) bool) (unwanted []KeptRole) {
	for _, e := range actual.Entries() {
		wanted := a.Principals[e.Name]
		for _, role := range e.Roles {
			if wanted != nil && !slices.Contains(wanted.Roles, role) || wanted == nil && prunes(e.Name) && !access.MustBeCreated(e.Name) {
				unwanted = append(unwanted, KeptRole{Principal: e.Name, Role: role})
			}
		}
	}
	return unwanted
}

// ignoresRole reports whether a role belongs to somebody else, who also assigns it.
func (a Access) ignoresRole(role string, o AccessOptions) bool {
	return o.ignores(role) && a.Principals[role] == nil && !access.BuiltIn(role)
}

// keepingRestrictions returns a copy that also wants the Lockouts, the KeptRoles and the assignments of ignored roles.
func (a Access) keepingRestrictions(actual *access.Policy, o AccessOptions) Access {
	kept := make(map[string]*access.Entry)
	maps.Copy(kept, a.Principals)
	for _, name := range a.Lockouts(actual, o) {
		e := *cmp.Or(kept[name], &access.Entry{Name: name})
		e.Disabled = true
		kept[name] = &e
	}
	prunes := o.Prunes(actual)
	ignored := slices.DeleteFunc(a.unwantedRoles(actual, prunes), func(k KeptRole) bool { return !a.ignoresRole(k.Role, o) })
	for _, k := range slices.Concat(a.KeptRoles(actual, o), ignored) {
		e := *cmp.Or(kept[k.Principal], &access.Entry{Name: k.Principal})
		e.Roles = append(slices.Clip(e.Roles), k.Role)
		kept[k.Principal] = &e
		if kept[k.Role] == nil && prunes(k.Role) && !access.BuiltIn(k.Role) { // it loses everything but its denies
			kept[k.Role] = &access.Entry{Name: k.Role}
		}
	}
	a.Principals = kept
	return a
}
