package access

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// SignIn is a set of authentication methods. Its bits are stored.
type SignIn uint8

// The authentication methods. Every node accepts passwords, and the others depend on its settings.
const (
	Passwords SignIn = 1 << iota
	Certificates
	Tokens

	AnySignIn = Passwords | Certificates | Tokens
)

// ErrLockout rejects an alteration whose result is not Manageable.
var ErrLockout = invalid("this change would remove the last administrator who can sign in: first give the admin role to a user who has a password, or make the change through admin.sock in the data directory")

// HasAdministrator reports whether an enabled principal has the admin role.
func (p *Policy) HasAdministrator() bool {
	return slices.ContainsFunc(p.entries, func(e *Entry) bool {
		return !e.Disabled && slices.Contains(e.Roles, RoleAdmin)
	})
}

// Manageable reports whether a principal with the secure permission can sign in with one of the methods.
//
// The result decides whether a logged command applies, so changing it needs a new feature level.
func (p *Policy) Manageable(methods SignIn) bool {
	if slices.ContainsFunc(p.entries, func(e *Entry) bool {
		return slices.Contains(e.Roles, RoleAdmin) && p.signInOf(e.Name)&methods != 0
	}) {
		return true
	}
	rules := p.onlyClusterRules()
	manages := func(name string) bool { return p.signInOf(name)&methods != 0 && rules.securesFromSomeHost(name) }
	return slices.ContainsFunc(rules.entries, func(e *Entry) bool { return manages(e.Name) }) ||
		slices.ContainsFunc(rules.acls.buckets, func(b *aclBucket) bool { return !b.deny && manages(b.principal) })
}

// signInOf returns the methods with which a client can act as a principal, or as an ACL's principal.
func (p *Policy) signInOf(name string) SignIn {
	switch e, kind := p.Entry(name), Kind(name); {
	case e != nil && e.Disabled:
		return 0
	case e != nil && len(e.Secrets) > 0:
		return Passwords
	case name == everyone: // the users have their own entries
		return Certificates | Tokens
	case kind == Cert, kind == User && strings.Contains(name, "="): // a certificate's subject
		return Certificates
	case kind == Token, kind == Group:
		return Tokens
	}
	return 0
}

// onlyClusterRules returns a copy without the grants and ACLs on other resources. The copy has its own
// small indexes, so a shard can use it without waiting for another thread.
func (p *Policy) onlyClusterRules() *Policy {
	rules := &Policy{acls: noACLs}
	for _, e := range p.entries {
		kept := &Entry{Name: e.Name, Roles: e.Roles}
		for _, g := range e.Grants {
			if g.Right == proto.RightSecure {
				kept.Grants = append(kept.Grants, g)
			}
		}
		rules.entries = append(rules.entries, kept)
	}
	var acls []ACL
	for _, b := range p.acls.buckets {
		for _, a := range b.acls {
			if a.Resource == proto.ACLResourceCluster {
				acls = append(acls, a)
			}
		}
	}
	return rules.WithACLs(acls)
}

// securesFromSomeHost reports whether a principal has the secure permission from every host, or from a host
// that one of its allows names.
func (p *Policy) securesFromSomeHost(name string) bool {
	id := &Identity{Name: name}
	return p.Permissions(id).IsAdmin() || slices.ContainsFunc(p.bucketsOf(id, p.Sources(id)), func(b *aclBucket) bool {
		return !b.deny && b.network.IsValid() && p.Permissions(&Identity{Name: name, Host: b.network.Addr()}).IsAdmin()
	})
}
