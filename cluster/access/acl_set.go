package access

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/pulsemq/pulsemq/core"
)

// aclSet is an immutable set of ACLs. A change copies only the buckets that it touches.
type aclSet struct {
	buckets []*aclBucket // sorted by key; none is empty
	bytes   int
	denies  int

	once   sync.Once
	sorted []ACL
}

var noACLs = new(aclSet)

// bucketKey has the fields that decide whether an ACL applies to a connection.
type bucketKey struct {
	principal string // see PrincipalOf
	host      string
	deny      bool
}

func keyOf(a *ACL) bucketKey { return bucketKey{PrincipalOf(a.Principal), a.Host, a.Deny} }

func (k bucketKey) compare(other bucketKey) int {
	return cmp.Or(strings.Compare(k.principal, other.principal), strings.Compare(k.host, other.host),
		core.CompareBools(k.deny, other.deny))
}

// aclBucket holds the ACLs with one key.
type aclBucket struct {
	bucketKey
	network netip.Prefix // invalid unless host is an address or a range
	acls    []ACL        // sorted

	once  sync.Once
	index *rules
}

// rules returns the bucket's index. It is built on first use, which keeps that work off the shard.
func (b *aclBucket) rules() *rules {
	b.once.Do(func() {
		b.index = new(rules)
		for i := range b.acls {
			b.index.addACL(&b.acls[i])
		}
	})
	return b.index
}

// NetworkOf parses an ACL's host. The result is invalid unless the host is an address or a range.
func NetworkOf(host string) netip.Prefix {
	if address, err := netip.ParseAddr(host); err == nil {
		address = address.Unmap()
		return netip.PrefixFrom(address, address.BitLen())
	}
	network, _ := netip.ParsePrefix(host)
	return network
}

// matchesHost reports whether the bucket applies to a client's address. Any client can claim to be a
// proxy, so that claim can only add denies and remove allows.
func (b *aclBucket) matchesHost(id *Identity) bool {
	switch {
	case !b.network.IsValid():
		return b.host == Wildcard
	case b.deny:
		return !id.Host.IsValid() && !id.Proxy.IsValid() || b.network.Contains(id.Host) || b.network.Contains(id.Proxy)
	}
	return b.network.Contains(id.Host) && (!id.Proxy.IsValid() || b.network.Contains(id.Proxy))
}

func (s *aclSet) find(key bucketKey) (int, bool) {
	return slices.BinarySearchFunc(s.buckets, key, (*aclBucket).compare)
}

// of returns the buckets of one principal.
func (s *aclSet) of(principal string) []*aclBucket {
	first, _ := s.find(bucketKey{principal: principal})
	end := first
	for end < len(s.buckets) && s.buckets[end].principal == principal {
		end++
	}
	return s.buckets[first:end]
}

// with returns a set that has the ACLs that map to true, and lacks those that map to false.
func (s *aclSet) with(wanted map[ACL]bool) *aclSet {
	if len(wanted) == 0 {
		return s
	}
	changed := make(map[bucketKey][]ACL)
	for a := range wanted {
		key := keyOf(&a)
		changed[key] = append(changed[key], a)
	}
	keys := slices.SortedFunc(maps.Keys(changed), bucketKey.compare)
	next := &aclSet{buckets: make([]*aclBucket, 0, len(s.buckets)+len(keys)), bytes: s.bytes, denies: s.denies}
	copied := 0
	for _, key := range keys {
		i, found := s.find(key)
		next.buckets, copied = append(next.buckets, s.buckets[copied:i]...), i
		var old []ACL
		if found {
			old, copied = s.buckets[i].acls, i+1
		}
		if acls := next.merge(old, changed[key], wanted); len(acls) > 0 {
			next.buckets = append(next.buckets, &aclBucket{bucketKey: key, network: NetworkOf(key.host), acls: acls})
		}
	}
	next.buckets = append(next.buckets, s.buckets[copied:]...)
	return next
}

// merge returns a bucket's ACLs after a change, and updates the set's totals.
func (s *aclSet) merge(old, changed []ACL, wanted map[ACL]bool) []ACL {
	slices.SortFunc(changed, CompareACLs)
	merged := make([]ACL, 0, len(old)+len(changed))
	for _, a := range changed {
		i, found := slices.BinarySearchFunc(old, a, CompareACLs)
		merged, old = append(merged, old[:i]...), old[i:]
		added := 0
		if found {
			old, added = old[1:], -1
		}
		if wanted[a] {
			merged, added = append(merged, a), added+1
		}
		if s.bytes += added * ACLBytes(&a); a.Deny {
			s.denies += added
		}
	}
	return append(merged, old...)
}

func sortedACLs(buckets []*aclBucket) (acls []ACL) {
	for _, b := range buckets {
		acls = append(acls, b.acls...)
	}
	slices.SortFunc(acls, CompareACLs)
	return acls
}

// ACLs returns the stored ACLs, sorted by CompareACLs. The caller must not modify them.
func (p *Policy) ACLs() []ACL {
	s := p.acls
	s.once.Do(func() { s.sorted = sortedACLs(s.buckets) })
	return s.sorted
}

// ACLsOf returns the ACLs that apply to an identity on at least one host.
func (p *Policy) ACLsOf(id *Identity) []ACL { return sortedACLs(p.bucketsOf(id, p.Sources(id))) }

// Networks returns the hosts that ACLs name. It leaves out the ACLs of users with another name.
func (p *Policy) Networks(principal string) (networks []netip.Prefix) {
	buckets, alias := p.acls.buckets, User+principal[len(Kind(principal)):]
	if principal == Anonymous {
		buckets, alias = p.acls.anonymousBuckets(), anonymousUser
	}
	for _, b := range buckets {
		if b.network.IsValid() && (b.principal == alias || Kind(b.principal) != User || strings.ContainsAny(b.principal, "*=")) {
			networks = append(networks, b.network)
		}
	}
	return networks
}

// HasACL reports whether an ACL is stored.
func (p *Policy) HasACL(a ACL) bool {
	i, found := p.acls.find(keyOf(&a))
	if found {
		_, found = slices.BinarySearchFunc(p.acls.buckets[i].acls, a, CompareACLs)
	}
	return found
}

// HasDenies reports whether any ACL is a deny.
func (p *Policy) HasDenies() bool { return p.acls.denies > 0 }

// WithACLs returns a policy that also has the given ACLs.
func (p *Policy) WithACLs(acls []ACL) *Policy {
	wanted := make(map[ACL]bool, len(acls))
	for _, a := range acls {
		wanted[a] = true
	}
	next := *p
	next.acls = p.acls.with(wanted)
	return &next
}

// bucketsOf returns the buckets whose principal matches an identity with the given sources.
func (p *Policy) bucketsOf(id *Identity, sources []*Entry) (buckets []*aclBucket) {
	if len(p.acls.buckets) == 0 {
		return nil
	}
	if id.Name == Anonymous {
		return p.acls.anonymousBuckets()
	}
	names := append([]string{everyone, id.Name}, id.Groups...)
	if id.Subject != "" {
		names = append(names, User+id.Subject)
	}
	for _, e := range sources {
		names = append(names, e.Name)
	}
	if slices.Contains(names, RoleAdmin) { // like Kafka's super users
		return nil
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for _, name := range names {
		buckets = append(buckets, p.acls.of(name)...)
	}
	// Kafka calls every client User:NAME, so a deny that was written for Kafka may mean a token or a
	// certificate. An allow must not cross kinds, because they are different principals here.
	kind := Kind(id.Name)
	if alias := User + id.Name[len(kind):]; canAuthenticate(kind) && !slices.Contains(names, alias) {
		for _, b := range p.acls.of(alias) {
			if b.deny {
				buckets = append(buckets, b)
			}
		}
	}
	return buckets
}
