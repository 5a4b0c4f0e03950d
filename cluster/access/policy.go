package access

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Entry is a principal with all that is said of it. Those of a Policy are read-only.
type Entry = proto.AccessPrincipal

// Policy is the users, roles, grants and quotas of a cluster at one moment. It never changes.
//
// Invariants: entries are in the order of their names; every role that one has is among them;
// bytes is the sum of their sizes, without the built-in roles.
type Policy struct {
	entries []*Entry
	bytes   int
	hadUser bool
	key     Key
}

// Key is a secret of the cluster, from which it makes up the salts of users that do not exist.
type Key = [32]byte

// Empty is the policy before the first change.
var Empty = &Policy{entries: builtIn}

// Of is the policy in a view of the metadata. It is no method of core.View because core knows
// nothing of this package.
func Of(view core.View) *Policy { return view.(interface{ Access() *Policy }).Access() }

// NewPolicy makes one of entries that a broker has listed, to be asked as that broker would.
func NewPolicy(entries []Entry) (*Policy, error) {
	p := &Policy{entries: slices.Clone(builtIn)}
	for i := range entries {
		e := &entries[i]
		if BuiltIn(e.Name) {
			continue
		}
		at, twice := p.find(e.Name)
		if twice || len(e.Secrets) > SecretsMax || slices.ContainsFunc(e.Grants,
			func(g Grant) bool { return GrantProblem(&g) != "" }) {
			return nil, fmt.Errorf("this build cannot read the stored entry for %s",
				core.Quote(e.Name))
		}
		p.entries = slices.Insert(p.entries, at, e)
		p.bytes += size(e)
	}
	return p, nil
}

// Bytes is about what the policy takes in a snapshot.
func (p *Policy) Bytes() int { return p.bytes }

// HadUser says whether a user was ever created. It stays so, or deleting the last user would open
// the cluster to everybody.
func (p *Policy) HadUser() bool { return p.hadUser }

// Key is zero before the first change.
func (p *Policy) Key() Key { return p.key }

// Entries are all principals in the order of their names.
func (p *Policy) Entries() []*Entry { return p.entries }

// Entry is nil when nothing is said of the principal.
func (p *Policy) Entry(name string) *Entry {
	if i, ok := p.find(name); ok {
		return p.entries[i]
	}
	return nil
}

func (p *Policy) find(name string) (int, bool) {
	return slices.BinarySearchFunc(p.entries, name, compareName)
}

func compareName(e *Entry, name string) int { return strings.Compare(e.Name, name) }

// HasAdministrator says whether somebody who is not disabled has the role admin.
func (p *Policy) HasAdministrator() bool {
	return slices.ContainsFunc(p.entries, func(e *Entry) bool {
		return !e.Disabled && slices.Contains(e.Roles, RoleAdmin)
	})
}

// Manageable reports whether any enabled principal can manage users and grants, as an
// administrator or through the secure permission.
func (p *Policy) Manageable() bool {
	return p.HasAdministrator() || slices.ContainsFunc(p.entries, func(e *Entry) bool {
		return Kind(e.Name) != Role && !e.Disabled &&
			p.Permissions(&Identity{Name: e.Name}).On(proto.ResourceCluster, "")&secure != 0
	})
}

// size is about what an entry takes in a snapshot.
func size(e *Entry) int {
	return (&proto.DescribeAccessResponse{Principals: []Entry{*e}}).Size()
}

// pageBytes is the size at which a page is full.
const pageBytes = 256 << 10

// Page returns copies of the entries behind a name that fit one answer, without their verifiers.
func Page(entries []*Entry, after string) (page []Entry, more bool) {
	first, found := slices.BinarySearchFunc(entries, after, compareName)
	if found {
		first++
	}
	room := pageBytes
	for _, e := range entries[first:] {
		if room <= 0 {
			return page, true
		}
		room -= size(e)
		shown := *e
		shown.Secrets = slices.Clone(e.Secrets)
		for i := range shown.Secrets {
			shown.Secrets[i] = withoutKeys(shown.Secrets[i])
		}
		page = append(page, shown)
	}
	return page, false
}

// Append appends the policy as it is stored; Empty takes no bytes. The entries have the layout of
// the wire, which never changes either.
//
//	key 32 bytes | had a user u8 | the payload of an answer to DESCRIBE_ACCESS, with verifiers
func (p *Policy) Append(b []byte) []byte {
	if p == Empty {
		return b
	}
	b = append(append(b, p.key[:]...), 0)
	if p.hadUser {
		b[len(b)-1] = 1
	}
	var stored proto.DescribeAccessResponse
	for _, e := range p.entries {
		if !BuiltIn(e.Name) {
			stored.Principals = append(stored.Principals, *e)
		}
	}
	return stored.AppendTo(b)
}

// ParsePolicy reads what Append wrote.
func ParsePolicy(b []byte) (*Policy, error) {
	const keyBytes = len(Key{})
	if len(b) == 0 {
		return Empty, nil
	}
	if len(b) <= keyBytes {
		return nil, errors.New("the stored users and grants are truncated")
	}
	var stored proto.DescribeAccessResponse
	if err := stored.Decode(bytes.Clone(b[keyBytes+1:])); err != nil {
		return nil, fmt.Errorf("users and grants: %w", err)
	}
	p, err := NewPolicy(stored.Principals)
	if err != nil {
		return nil, err
	}
	p.key, p.hadUser = Key(b), b[keyBytes] != 0
	return p, nil
}
