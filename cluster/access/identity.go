package access

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// Identity is an authenticated principal, or Anonymous. It is immutable.
type Identity struct {
	Name   string   // the principal's name, including its kind
	Groups []string // a token's groups, as sorted principal names
	Via    string   // the authentication method, for the audit log

	// Subject is a certificate's distinguished name, spelled as Kafka spells it.
	Subject string
	// Host is the client's address. If it and Proxy are zero, the denies of all hosts apply, and the allows
	// of none.
	Host netip.Addr
	// Proxy is the connection's real address if the connection claims to act for Host. Host is zero if
	// the proxy acts for several addresses, none of which is in Policy.Networks.
	Proxy netip.Addr

	// Expires is the expiry time of the token or certificate. It is zero for other authentication
	// methods.
	Expires time.Time
	// StoredKey identifies the password that was used. The login stays valid only while that
	// password is valid.
	StoredKey []byte
}

// InvalidReason returns the reason why a login is no longer valid, or "" if it still is.
func (p *Policy) InvalidReason(id *Identity, now time.Time) string {
	why := p.CredentialProblem(id, now)
	if e := p.Entry(id.Name); why == "" && e != nil && e.Disabled {
		return id.Name + " is disabled"
	}
	return why
}

// CredentialProblem is like InvalidReason, but ignores whether the principal is disabled.
func (p *Policy) CredentialProblem(id *Identity, now time.Time) string {
	e := p.Entry(id.Name)
	switch {
	case !id.Expires.IsZero() && !now.Before(id.Expires):
		return "the " + id.Via + " has expired"
	case Kind(id.Name) != User:
		return ""
	case e == nil:
		return id.Name + " was deleted"
	case !slices.ContainsFunc(e.Secrets, func(s proto.AccessSecret) bool {
		return hasKey(&s, id.StoredKey) &&
			(s.ExpiresMs == 0 || now.UnixMilli() < int64(s.ExpiresMs))
	}):
		return "the password was changed"
	}
	return ""
}

// Sources returns the policy entries whose grants apply to an identity, sorted by name. These are
// the entries for the identity itself, for its groups, and for any role assigned to either.
func (p *Policy) Sources(id *Identity) []*Entry {
	var sources []*Entry
	for _, name := range append([]string{id.Name}, id.Groups...) {
		e := p.Entry(name)
		if e == nil {
			continue
		}
		sources = append(sources, e)
		for _, name := range e.Roles {
			if role := p.Entry(name); role != nil {
				sources = append(sources, role)
			}
		}
	}
	slices.SortFunc(sources, func(a, b *Entry) int { return compareName(a, b.Name) })
	return slices.Compact(sources)
}

// Permissions returns the effective permissions of an identity.
func (p *Policy) Permissions(id *Identity) *Permissions {
	sources, granted := p.Sources(id), new(rules)
	for _, e := range sources {
		granted.addGrants(e.Grants)
	}
	permissions := &Permissions{layers: []*rules{granted}}
	for _, b := range p.bucketsOf(id, sources) {
		if b.matchesHost(id) {
			permissions.layers = append(permissions.layers, b.rules())
		}
	}
	return permissions
}

// ACLKey identifies the ACLs that apply to an identity. Identities with the same name, groups and key
// have the same permissions.
func (p *Policy) ACLKey(id *Identity) string {
	if len(p.acls.buckets) == 0 {
		return ""
	}
	var key []byte
	for _, b := range p.bucketsOf(id, p.Sources(id)) {
		if b.matchesHost(id) {
			i, _ := p.acls.find(b.bucketKey)
			key = binary.AppendUvarint(key, uint64(i))
		}
	}
	return string(key)
}

// HostOf parses an IP address, with or without a port, for Identity.Host. It returns zero for other text.
func HostOf(remote string) netip.Addr {
	host, _ := netip.ParseAddr(remote)
	if withPort, err := netip.ParseAddrPort(remote); err == nil {
		host = withPort.Addr()
	}
	return host.Unmap().WithZone("")
}
