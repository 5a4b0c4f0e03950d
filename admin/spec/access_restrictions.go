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

// KeptDenies lists the unwanted denies that Changes leaves in place, of the principals that are wanted or pruned.
func (a Access) KeptDenies(actual *access.Policy, o AccessOptions) (denies []access.ACL) {
	prunes, wanted := o.Prunes(actual), map[access.ACL]bool{}
	for _, acls := range a.ACLs {
		for _, acl := range acls {
			wanted[acl] = true
		}
	}
	for _, acl := range actual.ACLs() {
		name := access.PrincipalOf(acl.Principal)
		if !acl.Deny || wanted[acl] || o.ignores(name) || prunes(name) && a.AllDenies {
			continue
		}
		if prunes(name) || a.lists(acl.Principal) {
			denies = append(denies, acl)
		}
	}
	return denies
}

// KeptRole is an unwanted assignment that stays, because the role has a deny.
type KeptRole struct {
	Principal, Role string
	Allows          bool // the role also gives access, so keeping it is not safe either
}

// KeptRoles lists the assignments that only AccessOptions.Prune would remove.
func (a Access) KeptRoles(actual *access.Policy, o AccessOptions) (kept []KeptRole) {
	if o.Prune {
		return nil
	}
	denies, allows := map[string]bool{}, map[string]bool{}
	for _, acl := range actual.ACLs() {
		name := access.PrincipalOf(acl.Principal)
		denies[name], allows[name] = denies[name] || acl.Deny, allows[name] || !acl.Deny
	}
	for _, e := range actual.Entries() {
		for _, role := range e.Roles {
			// No deny applies to the admin role.
			if wanted := a.Principals[e.Name]; wanted != nil && denies[role] && role != access.RoleAdmin && !slices.Contains(wanted.Roles, role) {
				grants := cmp.Or(a.Principals[role], actual.Entry(role), new(access.Entry)).Grants
				kept = append(kept, KeptRole{e.Name, role, allows[role] || len(grants) > 0})
			}
		}
	}
	return kept
}

// keepingRestrictions returns a copy that also wants the Lockouts and the KeptRoles.
func (a Access) keepingRestrictions(actual *access.Policy, o AccessOptions) Access {
	kept := make(map[string]*access.Entry)
	maps.Copy(kept, a.Principals)
	for _, name := range a.Lockouts(actual, o) {
		e := *cmp.Or(kept[name], &access.Entry{Name: name})
		e.Disabled = true
		kept[name] = &e
	}
	for _, k := range a.KeptRoles(actual, o) {
		e := *kept[k.Principal]
		e.Roles = append(slices.Clip(e.Roles), k.Role)
		kept[k.Principal] = &e
	}
	a.Principals = kept
	return a
}
