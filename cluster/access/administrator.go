package access

import (
	"net/netip"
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
	rules := p.onlySecureRules()
	var names []string
	for _, e := range rules.entries {
		names = append(names, e.Name)
	}
	for _, b := range rules.acls.buckets {
		names = append(names, b.principal)
	}
	slices.Sort(names)
	return slices.ContainsFunc(slices.Compact(names), func(name string) bool {
		return p.signInOf(name)&methods != 0 && rules.securesFromSomeHost(name)
	})
}

// affectsAccess is false for the changes that a client can make without the secure permission. They need no
// administrator who can sign in. Like Manageable, it decides whether a logged command applies.
func affectsAccess(c proto.AccessChange) bool {
	return c.Op != proto.AccessOpCreate && !setsQuota(c.Op)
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

// onlySecureRules returns a copy with only the grants and ACLs that give or deny the secure permission.
func (p *Policy) onlySecureRules() *Policy {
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
			if a.Resource == proto.ACLResourceCluster && ACLAffects(&a, proto.ResourceCluster, "", proto.RightSecure) {
				acls = append(acls, a)
			}
		}
	}
	return rules.WithACLs(acls)
}

// securesFromSomeHost reports whether a principal has the secure permission from at least one address. The broker
// doesn't know whether clients use IPv4 or IPv6, so a permission for every host needs an address of each kind.
// The policy must be a result of onlySecureRules.
func (p *Policy) securesFromSomeHost(name string) bool {
	id := &Identity{Name: name}
	sources := p.Sources(id)
	everyHost := slices.ContainsFunc(sources, func(e *Entry) bool { return len(e.Grants) > 0 })
	var allowed, denied []netip.Prefix
	for _, b := range p.bucketsOf(id, sources) {
		switch {
		case b.host == Wildcard && b.deny:
			return false
		case b.host == Wildcard:
			everyHost = true
		case !b.network.IsValid() || b.network.Masked().Addr().Is4In6(): // it matches no client
		case b.deny:
			denied = append(denied, b.network.Masked())
		default:
			allowed = append(allowed, b.network.Masked())
		}
	}
	if !everyHost && len(allowed) == 0 {
		return false
	}
	closed := mergeNetworks(denied)
	open := func(network netip.Prefix) bool { return hasAddressOutside(network, closed) }
	return everyHost && open(allIPv4) && open(allIPv6) || slices.ContainsFunc(allowed, open)
}

var (
	allIPv4 = netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	allIPv6 = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
)

type addressRange struct{ first, last netip.Addr }

// mergeNetworks returns the addresses of networks as sorted ranges that neither overlap nor touch.
func mergeNetworks(networks []netip.Prefix) (ranges []addressRange) {
	slices.SortFunc(networks, func(a, b netip.Prefix) int { return a.Addr().Compare(b.Addr()) })
	for _, network := range networks {
		next, n := addressRange{network.Addr(), LastAddress(network)}, len(ranges)
		switch {
		case n == 0 || ranges[n-1].last.Less(next.first) && ranges[n-1].last.Next() != next.first:
			ranges = append(ranges, next)
		case ranges[n-1].last.Less(next.last):
			ranges[n-1].last = next.last
		}
	}
	return ranges
}

// hasAddressOutside reports whether a network has an address that is not in a result of mergeNetworks.
func hasAddressOutside(network netip.Prefix, ranges []addressRange) bool {
	i, _ := slices.BinarySearchFunc(ranges, network.Addr(), func(r addressRange, a netip.Addr) int { return r.last.Compare(a) })
	return i == len(ranges) || network.Addr().Less(ranges[i].first) || ranges[i].last.Less(LastAddress(network))
}

// LastAddress returns the highest address of a network.
func LastAddress(network netip.Prefix) netip.Addr {
	address := network.Addr().AsSlice()
	for bit := network.Bits(); bit < 8*len(address); bit++ {
		address[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(address)
	return last
}
