package api

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster/access"
)

// The broker can't tell the addresses of a shared client apart. An address that an ACL names therefore
// always gets its own client.

// hostCheckInterval is how often a shared client looks for new ACLs that name a host.
const hostCheckInterval = 100 * time.Millisecond

// networks returns the hosts of the ACLs that may apply to a principal, which is "" for anonymous callers.
func (p *callers) networks(principal string) []netip.Prefix {
	if p.policy == nil {
		return nil
	}
	return p.policy().Networks(cmp.Or(principal, access.Anonymous))
}

func (p *callers) mayShare(principal, address string) bool {
	host := access.HostOf(address)
	return !slices.ContainsFunc(p.networks(principal), func(n netip.Prefix) bool { return n.Contains(host) })
}

// watchHosts closes a shared client when an ACL names a new host, which could be one whose tail, replay
// or leases the client is serving.
func (c *caller) watchHosts(known []netip.Prefix) {
	time.AfterFunc(hostCheckInterval, func() {
		p := c.pool
		current := p.networks(c.principal)
		added := !slices.Equal(current, known) &&
			slices.ContainsFunc(current, func(n netip.Prefix) bool { return !slices.Contains(known, n) })
		p.mu.Lock()
		removed := added && p.remove(c)
		open := slices.Contains(p.open, c)
		p.mu.Unlock()
		if removed {
			c.Close()
		} else if open {
			c.watchHosts(current)
		}
	})
}
