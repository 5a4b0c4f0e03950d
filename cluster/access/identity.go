package access

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// Identity is an authenticated principal. It is immutable.
type Identity struct {
	Name   string   // the principal's name, including its kind
	Groups []string // a token's groups, as sorted principal names
	Via    string   // the authentication method, for the audit log

	// Expires is the expiry time of the token or certificate. It is zero for other authentication
	// methods.
	Expires time.Time
	// StoredKey identifies the password that was used. The login stays valid only while that
	// password is valid.
	StoredKey []byte
}

// InvalidReason returns the reason why a login is no longer valid, or "" if it still is.
func (p *Policy) InvalidReason(id *Identity, now time.Time) string {
	e := p.Entry(id.Name)
	switch {
	case !id.Expires.IsZero() && !now.Before(id.Expires):
		return "the " + id.Via + " has expired"
	case e != nil && e.Disabled:
		return id.Name + " is disabled"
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
	permissions := new(Permissions)
	for _, e := range p.Sources(id) {
		permissions.add(e.Grants)
	}
	return permissions
}
