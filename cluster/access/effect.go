package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// CheckEffect rejects a lockout, deny or grant that would have no effect under a policy. The broker stores such
// changes, as Kafka does, but a person who asks for one has made a mistake that success would hide.
func (p *Policy) CheckEffect(c *proto.AccessChange) error {
	switch {
	case c.Op == proto.AccessOpDisable:
		return checkStopsSomeone(c.Principal)
	case c.Op == proto.AccessOpAddACL && c.ACL.Deny:
		return p.CheckDeny(*c.ACL)
	case c.Op == proto.AccessOpGrant:
		for _, acl := range p.ACLsOf(&Identity{Name: c.Principal}) {
			if overrides(&acl, c.Grant) {
				return fmt.Errorf("granting %s to %s would have no effect, because the ACL %q overrides it: delete that ACL first",
					GrantText(c.Grant), c.Principal, ACLText(&acl))
			}
		}
	}
	return nil
}

// CheckDeny rejects a deny that stops nobody because of its principal, or because it mistakes * for a wildcard.
func (p *Policy) CheckDeny(acl ACL) error {
	name := PrincipalOf(acl.Principal)
	switch e := p.Entry(name); {
	case name == RoleAdmin:
		return fmt.Errorf("no deny applies to the admin role, so the ACL %q would have no effect", ACLText(&acl))
	case e != nil && slices.Contains(e.Roles, RoleAdmin):
		return fmt.Errorf("%s has the admin role, so the ACL %q would not apply to it: revoke that role first", name, ACLText(&acl))
	case acl.Resource != proto.ACLResourceTopic && (acl.Prefix || acl.Name != Wildcard) && strings.HasSuffix(acl.Name, Wildcard):
		return fmt.Errorf("%.100q matches only a name that ends with a literal *: use a prefix ACL without the *", acl.Name)
	}
	return checkStopsSomeone(acl.Principal)
}

// checkStopsSomeone rejects a principal's name that its author has mistaken for a pattern or a certificate's subject.
func checkStopsSomeone(principal string) error {
	switch name := strings.ToLower(principal); {
	case strings.HasSuffix(name, Wildcard) && name != User+Wildcard:
		return fmt.Errorf("%.200s matches only a name that ends with a literal *: name each principal instead", principal)
	case strings.HasPrefix(name, Cert) && strings.Contains(name, "cn="):
		return fmt.Errorf("%.200s matches only a certificate whose name includes CN=: write cert:NAME, or use User:CN=NAME in an ACL", principal)
	}
	return nil
}

// overrides reports whether an ACL denies everything that a grant gives, on every host.
func overrides(acl *ACL, g *Grant) bool {
	allNames := !g.Prefix || !acl.Prefix && acl.Name == Wildcard || acl.Prefix && strings.HasPrefix(g.Name, acl.Name)
	hasParts := g.Right == proto.RightManage || g.Resource == proto.ResourceCluster
	return acl.Deny && acl.Host == Wildcard && allNames && (!hasParts || acl.Operation == proto.ACLOperationAll) &&
		ACLAffects(acl, g.Resource, g.Name, g.Right)
}

// MayLackEffect reports whether CheckEffect can reject a change.
func MayLackEffect(c proto.AccessChange) bool {
	return c.Op == proto.AccessOpDisable || c.Op == proto.AccessOpGrant || c.Op == proto.AccessOpAddACL && c.ACL.Deny
}

// CheckEffects runs CheckEffect under the policy that the changes lead to, because one of them may remove the deny or
// the role that would override another.
func (p *Policy) CheckEffects(changes []proto.AccessChange) error {
	if after, rejected := p.Apply(&Alteration{Changes: changes}); rejected == nil { // the broker reports a rejection
		p = after
	}
	for i := range changes {
		if err := p.CheckEffect(&changes[i]); err != nil {
			return err
		}
	}
	return nil
}
