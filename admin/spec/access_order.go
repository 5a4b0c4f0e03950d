package spec

import (
	"cmp"
	"slices"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// A long AccessCopy needs several requests, and can stop after any of them. Its changes are made in these stages, so that
// nobody gains access in between that the wanted state doesn't give.
const (
	stageRestrict    = iota // denies, lockouts, revocations, and new roles, which are still empty
	stageAssignDeny         // assignments of roles that have a deny
	stageRemove             // removals of those assignments and of principals, which can end a deny
	stageWiden              // everything that gives access
	stageDemoteAdmin        // administrators gain nothing by waiting, and the caller may be one of them
	stageDeleteRole         // a token or certificate disappears with its last role, and then can't be deleted
	stageWidenACLs          // deleting a principal deletes its allows, so they are added last
)

// copyChanges is like Changes, but stages the changes unless they fit in one request.
func (a Access) copyChanges(actual *access.Policy, o AccessOptions) []proto.AccessChange {
	if changes := a.Changes(actual, o); len(pulsemq.SplitAccessChanges(changes)) <= 1 {
		return changes
	}
	return a.stagedChanges(actual, o)
}

// stagedChanges is like Changes, but sorts the changes by their stage.
func (a Access) stagedChanges(actual *access.Policy, o AccessOptions) []proto.AccessChange {
	changes := a.changesByPrincipal(actual, o)
	stage := stages(actual, changes)
	slices.SortStableFunc(changes, func(a, b proto.AccessChange) int { return cmp.Compare(stage(a), stage(b)) })
	return actual.KeepingACLs(changes)
}

// stages returns a function that gives the stage of one of the changes.
func stages(actual *access.Policy, changes []proto.AccessChange) func(proto.AccessChange) int {
	denies, admins := map[string]bool{}, map[string]bool{}
	spreading := map[string]bool{} // their permissions reach somebody new, so their demotion can't wait
	acls := slices.Clone(actual.ACLs())
	for _, c := range changes {
		switch c.Op {
		case proto.AccessOpAddACL:
			acls = append(acls, *c.ACL)
		case proto.AccessOpAssign:
			spreading[c.Role] = true
		case proto.AccessOpEnable:
			spreading[c.Principal] = true
			for _, role := range actual.Entry(c.Principal).Roles {
				spreading[role] = true
			}
		}
	}
	for _, acl := range acls {
		if acl.Deny {
			denies[access.PrincipalOf(acl.Principal)] = true
		}
	}
	for _, e := range actual.Entries() {
		admins[e.Name] = actual.Permissions(&access.Identity{Name: e.Name}).IsAdmin()
	}
	return func(c proto.AccessChange) int {
		switch {
		case c.ACL != nil && c.ACL.Deny == (c.Op == proto.AccessOpAddACL):
			return stageRestrict
		case c.ACL != nil:
			return stageWidenACLs
		case access.Kind(c.Principal) == access.User && actual.Entry(c.Principal) == nil: // it has no password yet
			return stageWiden
		case c.Op == proto.AccessOpDelete && access.Kind(c.Principal) == access.Role:
			return stageDeleteRole
		case c.Op == proto.AccessOpRevoke && c.Grant.Right == proto.RightSecure && !spreading[c.Principal],
			c.Op == proto.AccessOpUnassign && admins[c.Role] && !spreading[c.Principal],
			c.Op == proto.AccessOpDisable && admins[c.Principal],
			c.Op == proto.AccessOpDelete && admins[c.Principal]:
			return stageDemoteAdmin
		case c.Op == proto.AccessOpCreate, c.Op == proto.AccessOpRevoke, c.Op == proto.AccessOpDisable,
			c.Op == proto.AccessOpUnassign && !denies[c.Role]:
			return stageRestrict
		case c.Op == proto.AccessOpAssign && denies[c.Role] && c.Role != access.RoleAdmin:
			return stageAssignDeny
		case c.Op == proto.AccessOpUnassign, c.Op == proto.AccessOpDelete:
			return stageRemove
		}
		return stageWiden
	}
}
