package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/proto"
)

// restrictionWarning says why a new lockout or deny may stop nobody, or returns "". It is no error, because a
// certificate or a token can have any name. The policy is the one after the change, or nil if that is unknown.
func restrictionWarning(c *proto.AccessChange, policy *access.Policy) string {
	isDeny := c.Op == proto.AccessOpAddACL && c.ACL.Deny
	if !isDeny && c.Op != proto.AccessOpDisable {
		return ""
	}
	given, _ := describeAccessChange(c)
	switch name := access.PrincipalOf(given); {
	case isDeny && name == access.RoleAdmin:
		return fmt.Sprintf("no deny applies to the admin role, so the ACL %q has no effect", access.ACLText(c.ACL))
	case isDeny && policy != nil && policy.Entry(name) != nil && slices.Contains(policy.Entry(name).Roles, access.RoleAdmin):
		return fmt.Sprintf("%s has the admin role, so the ACL %q doesn't apply to it", name, access.ACLText(c.ACL))
	}
	return nameWarning(given)
}

// nameWarning says why a principal's name probably doesn't mean what its author thinks, or returns "".
func nameWarning(given string) string {
	switch name := strings.ToLower(given); {
	case strings.HasSuffix(name, access.Wildcard) && name != access.User+access.Wildcard:
		return given + " matches only a name that ends with a literal *: name each principal instead"
	case strings.HasPrefix(name, access.Cert) && strings.Contains(name, "cn="):
		return given + " matches only a certificate whose name includes CN=: write cert:NAME, or use User:CN=NAME in an ACL"
	}
	return ""
}

// warnOfRestrictions warns of a file's new lockouts and denies that may stop nobody.
func (p *accessPlan) warnOfRestrictions(after *access.Policy) {
	for i := range p.changes {
		if text := restrictionWarning(&p.changes[i], after); text != "" {
			name, _ := describeAccessChange(&p.changes[i])
			p.warnings = append(p.warnings, accessProblem(text, name))
		}
	}
}

// warnOfRestriction warns if a change that a command has made is a lockout or a deny that may stop nobody.
func (s *session) warnOfRestriction(ctx context.Context, c *proto.AccessChange) {
	var policy *access.Policy
	if c.Op == proto.AccessOpAddACL && c.ACL.Deny {
		var err error
		if policy, err = s.wholePolicy(ctx); err != nil {
			fmt.Fprintf(s.err, "warning: the ACL was created, but pulsectl could not check whether its principal has the admin role: %v\n", err)
		}
	}
	if text := restrictionWarning(c, policy); text != "" {
		fmt.Fprintln(s.err, "warning:", printable(text))
	}
}
