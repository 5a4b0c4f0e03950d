package access

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// Expand returns a request's changes together with the changes that they imply:
//
//   - A revocation removes the equivalent ACLs, unless the request also adds them. If such an ACL stands
//     for other permissions too, those become grants or narrower ACLs.
//   - A change to a user that so far has only ACLs creates that user.
//
// The metadata log stores the result. Apply must never imply anything itself, because every release has to
// reach the same policy from the same log.
//
// Removing an ACL doesn't imply a revocation, because access apply removes the ACL for a file that lists only
// the grant. Adding an ACL doesn't create its user, because a script may run user create afterward.
func (p *Policy) Expand(a *Alteration) ([]proto.AccessChange, *proto.Error) {
	if a.Exact || a.tooMany(len(a.Changes)) { // Apply rejects the latter
		return a.Changes, nil
	}
	x := p.newExpansion(a)
	for _, c := range a.Changes {
		if x.expand(c); x.err != nil {
			return nil, x.err
		}
	}
	if a.tooMany(len(x.changes)) {
		return nil, invalid("the request has %d changes, including those to equivalent ACLs, but the limit is %d: split it into several requests",
			len(x.changes), ChangesMax)
	}
	return x.changes, nil
}

// expansion collects changes. Its draft has all of them applied, up to the first error.
type expansion struct {
	*draft
	index   equivalentACLs
	kept    map[ACL]bool
	changes []proto.AccessChange
	err     *proto.Error
}

func (p *Policy) newExpansion(a *Alteration) *expansion {
	return &expansion{draft: p.newDraft(a), index: equivalentACLs{}, kept: aclsIn(a.Changes, proto.AccessOpAddACL)}
}

// expand adds a change with those that it implies.
func (x *expansion) expand(c proto.AccessChange) {
	if x.createsUser(&c) {
		x.add(proto.AccessChange{Op: proto.AccessOpCreate, Principal: c.Principal})
	}
	if c.Op == proto.AccessOpRevoke && c.Grant != nil && GrantProblem(c.Grant) == "" && !BuiltIn(c.Principal) {
		x.revoke(c)
	} else {
		x.add(c)
	}
}

func (x *expansion) add(c proto.AccessChange) {
	if x.err == nil {
		x.changes, x.err = append(x.changes, c), x.apply(&c)
	}
}

// createsUser reports whether a change implies its user. The first user turns authentication on, so only a
// password implies that one.
func (x *expansion) createsUser(c *proto.AccessChange) bool {
	return c.Op != proto.AccessOpCreate && c.Op != proto.AccessOpDelete &&
		(x.hadUser || c.Op == proto.AccessOpSetSecret) && x.HasOnlyACLs(c.Principal)
}

// HasOnlyACLs reports whether an allow names a user that has not been created.
func (p *Policy) HasOnlyACLs(principal string) bool {
	return Kind(principal) == User && p.Entry(principal) == nil && NameProblem(principal) == "" &&
		slices.ContainsFunc(p.acls.of(principal), func(b *aclBucket) bool { return !b.deny })
}

func (x *expansion) revoke(c proto.AccessChange) {
	before := len(x.changes)
	for _, a := range x.index.of(&x.Policy, &c) {
		if _, changed := x.wanted[a]; changed || x.kept[a] {
			continue
		}
		x.add(proto.AccessChange{Op: proto.AccessOpRemoveACL, ACL: &a})
		for _, g := range equivalentGrants(&a) {
			switch g.Right {
			case c.Grant.Right:
			case proto.RightOperate: // unlike the ACL, this grant would show every topic and group
				for _, operation := range []proto.ACLOperation{proto.ACLOperationDescribe, proto.ACLOperationDescribeConfigs} {
					narrower := a
					narrower.Operation = operation
					x.add(proto.AccessChange{Op: proto.AccessOpAddACL, ACL: &narrower})
				}
			default:
				x.add(proto.AccessChange{Op: proto.AccessOpGrant, Principal: c.Principal, Grant: &g})
			}
		}
	}
	e := x.Entry(c.Principal)
	if granted := e != nil && IndexOfGrant(e.Grants, c.Grant) >= 0; !granted {
		if len(x.changes) > before {
			return
		}
		if rules := x.StillAllowing(c); len(rules) > 0 && x.allowed(&c) == nil {
			x.err = invalid("%s has no direct grant of %s; the permission comes from: %s", c.Principal, GrantText(c.Grant),
				strings.Join(rules, "; "))
		}
	}
	x.add(c)
}
