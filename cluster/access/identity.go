package access

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// Identity is who somebody has proved to be. It never changes.
type Identity struct {
	Name   string   // of a principal, with its kind
	Groups []string // of a token, as principals, sorted
	Via    string   // how it was proved, for the audit log

	// Expires is the end of the token or certificate; zero for others.
	Expires time.Time
	// StoredKey tells which of a user's secrets was used: the login ends with that one.
	StoredKey []byte
}

// Ended says why a login holds no longer, or "" while it does.
func (p *Policy) Ended(id *Identity, now time.Time) string {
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

// Sources are the entries whose grants an identity has: its own, those of its groups, and those of
// the roles of both. They are in the order of their names.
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

// Permissions are what an identity may do.
func (p *Policy) Permissions(id *Identity) *Permissions {
	permissions := new(Permissions)
	for _, e := range p.Sources(id) {
		permissions.add(e.Grants)
	}
	return permissions
}
