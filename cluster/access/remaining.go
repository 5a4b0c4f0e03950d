package access

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
)

// rulesListedMax keeps the result of StillAllowing short enough for an error or a header.
const rulesListedMax = 5

// RemovesAccess reports whether a change revokes a grant or removes an allow.
func RemovesAccess(c proto.AccessChange) bool {
	return c.Op == proto.AccessOpRevoke && c.Grant != nil || c.Op == proto.AccessOpRemoveACL && c.ACL != nil && !c.ACL.Deny
}

// StillAllowing describes the first few grants and ACLs that give the access that a valid change removes,
// or a part of it, on at least one host. It can't know a token's groups or a certificate's subject.
func (p *Policy) StillAllowing(c proto.AccessChange) (texts []string) {
	scope, removed := removedBy(c)
	if removed == 0 {
		return nil
	}
	principal, _ := ChangedPrincipal(&c)
	id, names := &Identity{Name: principal}, selector{scope.Name, scope.Prefix}
	sources := p.Sources(id)
	buckets := p.bucketsOf(id, sources)
	for _, b := range buckets {
		if b.deny && b.host == Wildcard {
			removed &^= b.rules()[scope.Resource].covering(names).denied
		}
	}
	gives := func(r *rules) bool {
		return len(texts) < rulesListedMax && r[scope.Resource].covering(names).allowed&removed != 0
	}
	for _, e := range sources {
		for g := range slices.Chunk(e.Grants, 1) {
			var r rules
			if r.addGrants(g); gives(&r) {
				texts = append(texts, "grant "+GrantText(&g[0])+" to "+e.Name)
			}
		}
	}
	for _, b := range buckets {
		for i := 0; i < len(b.acls) && gives(b.rules()); i++ {
			var r rules
			if r.addACL(&b.acls[i]); gives(&r) {
				texts = append(texts, ACLText(&b.acls[i]))
			}
		}
	}
	return texts
}

// removedBy returns the resources and the permissions that a change takes away.
func removedBy(c proto.AccessChange) (scope Grant, removed PermissionSet) {
	if !RemovesAccess(c) {
		return scope, 0
	}
	if c.Op == proto.AccessOpRevoke {
		scope, removed = *c.Grant, 1<<c.Grant.Right
		if whole := composites[scope.Resource]; whole.whole == removed {
			removed = whole.parts
		}
	} else if g, ok := scopeOf(c.ACL); ok {
		scope = g
		for _, m := range meanings[g.Resource] {
			if c.ACL.Operation == proto.ACLOperationAll || m.operation == 1<<c.ACL.Operation {
				removed |= 1 << m.permission
			}
		}
	}
	return scope, removed &^ (1 << ResetOffsets) // unrelated permissions include it too
}
