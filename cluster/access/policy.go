package access

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Entry is a principal with its credentials, roles, grants and quota. A Policy's entries are
// read-only.
type Entry = proto.AccessPrincipal

// Policy is an immutable snapshot of a cluster's users, roles, grants, ACLs and quotas.
//
// Invariants: entries are sorted by name; every assigned role has an entry; bytes is the sum of
// their sizes, excluding the built-in roles.
type Policy struct {
	entries []*Entry
	bytes   int
	acls    *aclSet
	hadUser bool
	key     Key
}

// Key is a cluster secret from which fake salts are derived for users that do not exist.
type Key = [32]byte

// Empty is the policy before the first change.
var Empty = &Policy{entries: builtIn, acls: noACLs}

// Of returns the policy in a metadata view. It is not a method of core.View because core does not
// import this package.
func Of(view core.View) *Policy { return view.(interface{ Access() *Policy }).Access() }

// NewPolicy builds a policy from entries that a broker listed. With that broker's ACLs added
// (see WithACLs), it allows and denies the same requests.
func NewPolicy(entries []Entry) (*Policy, error) {
	p := &Policy{entries: slices.Clone(builtIn), acls: noACLs}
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

// Bytes returns the approximate size of the policy in a snapshot.
func (p *Policy) Bytes() int { return p.bytes + p.acls.bytes }

// HadUser reports whether a user was ever created. It stays true, because deleting the last user
// would otherwise open the cluster to everyone.
func (p *Policy) HadUser() bool { return p.hadUser }

// Key returns the cluster's key, which is zero before the first change.
func (p *Policy) Key() Key { return p.key }

// Entries returns all principals, sorted by name.
func (p *Policy) Entries() []*Entry { return p.entries }

// Entry returns a principal's entry, or nil if it has none.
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

// size returns the approximate size of an entry in a snapshot.
func size(e *Entry) int {
	return (&proto.DescribeAccessResponse{Principals: []Entry{*e}}).Size()
}

// pageBytes is the size at which a page is full.
const pageBytes = 256 << 10

// Page returns copies of the entries that sort after the given name, as many as fit in one
// response. The copies omit the passwords' keys.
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

// The flags of a stored policy.
const (
	flagHadUser = 1 << iota
	flagACLs    // needs core.LevelOperations
)

// Append appends the stored form of the policy, which is no bytes for Empty. Entries use the wire
// layout, which is just as stable.
//
//	key 32 bytes | flags u8
//	| with flagACLs: for each ACL, length u16 and an ALTER_ACCESS payload that adds it; then 0 u16
//	| the payload of a DESCRIBE_ACCESS response, with verifiers
func (p *Policy) Append(b []byte) []byte {
	if p == Empty {
		return b
	}
	b = append(append(b, p.key[:]...), 0)
	if p.hadUser {
		b[len(b)-1] = flagHadUser
	}
	if len(p.acls.buckets) > 0 {
		b[len(b)-1] |= flagACLs
		b = p.acls.append(b)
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
	flags, rest, acls := b[keyBytes], b[keyBytes+1:], noACLs
	if flags&flagACLs != 0 {
		var err error
		if acls, rest, err = parseACLs(rest); err != nil {
			return nil, err
		}
	}
	var stored proto.DescribeAccessResponse
	if err := stored.Decode(bytes.Clone(rest)); err != nil {
		return nil, fmt.Errorf("users and grants: %w", err)
	}
	p, err := NewPolicy(stored.Principals)
	if err != nil {
		return nil, err
	}
	p.key, p.hadUser, p.acls = Key(b), flags&flagHadUser != 0, acls
	return p, nil
}

func (s *aclSet) append(b []byte) []byte {
	stored := proto.AlterAccessRequest{Changes: []proto.AccessChange{{Op: proto.AccessOpAddACL}}}
	for _, bucket := range s.buckets {
		for i := range bucket.acls {
			stored.Changes[0].ACL = &bucket.acls[i]
			b = stored.AppendTo(binary.BigEndian.AppendUint16(b, uint16(stored.Size())))
		}
	}
	return binary.BigEndian.AppendUint16(b, 0)
}

func parseACLs(b []byte) (s *aclSet, rest []byte, err error) {
	wanted := make(map[ACL]bool)
	for len(b) >= 2 {
		length := int(binary.BigEndian.Uint16(b))
		if b = b[2:]; length == 0 {
			return noACLs.with(wanted), b, nil
		}
		var stored proto.AlterAccessRequest
		if length > len(b) || stored.Decode(b[:length]) != nil || len(stored.Changes) != 1 ||
			stored.Changes[0].ACL == nil || ACLProblem(stored.Changes[0].ACL) != "" {
			break
		}
		wanted[*stored.Changes[0].ACL], b = true, b[length:]
	}
	return nil, nil, errors.New("the stored ACLs are truncated, or this build cannot read one of them")
}
