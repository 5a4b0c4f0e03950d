package netio

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// rejectionsMax limits how many refused connections are being sent an error at once. Any more are
// closed silently.
const rejectionsMax = 64

// rejectionLogInterval is the least time between two warnings about rejected connections.
const rejectionLogInterval = time.Minute

// limitKey is the unit of the per-IP limit: an IPv4 address, or an IPv6 /64 network, because one
// host can own a whole network.
type limitKey = netip.Prefix

func limitKeyOf(a *net.TCPAddr) limitKey {
	ip, _ := netip.AddrFromSlice(a.IP)
	ip = ip.Unmap()
	bits := 64
	if ip.Is4() {
		bits = 32
	}
	prefix, _ := ip.Prefix(bits)
	return prefix
}

// connectionLimits counts connections. It is locked when a connection opens or closes.
type connectionLimits struct {
	mu       sync.Mutex
	max      int
	perIPMax int
	count    int
	perIP    map[limitKey]int
	rejected atomic.Uint64

	log      *slog.Logger // nil if rejections are not logged
	loggedAt time.Time
}

func newConnectionLimits(limit, perIP int) *connectionLimits {
	return &connectionLimits{max: limit, perIPMax: perIP, perIP: make(map[limitKey]int)}
}

// acquire counts a connection, or returns an error if it would exceed a limit.
func (c *connectionLimits) acquire(key limitKey) *proto.Error {
	rejection, warn := c.tryAcquire(key)
	if warn {
		c.log.Warn("rejecting new connections", "reason", rejection.Text, "from", key.Addr().String(),
			"rejected", c.rejected.Load())
	}
	return rejection
}

func (c *connectionLimits) tryAcquire(key limitKey) (rejection *proto.Error, warn bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.count >= c.max:
		rejection = tooManyConnections(c.max, "network.max-connections")
	case c.perIP[key] >= c.perIPMax:
		rejection = tooManyConnections(c.perIPMax, "network.max-connections-per-ip")
	default:
		c.count++
		c.perIP[key]++
		return nil, false
	}
	c.rejected.Add(1)
	if warn = c.log != nil && time.Since(c.loggedAt) >= rejectionLogInterval; warn {
		c.loggedAt = time.Now()
	}
	return rejection, warn
}

// fullFor reports whether the total limit has been reached while the address is still below its
// per-IP limit.
func (c *connectionLimits) fullFor(key limitKey) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.count >= c.max && c.perIP[key] < c.perIPMax
}

// forceAcquire counts a connection without checking the limits. The connection replaces one that is
// about to be closed.
func (c *connectionLimits) forceAcquire(key limitKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count++
	c.perIP[key]++
}

func (c *connectionLimits) release(key limitKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count--
	if c.perIP[key]--; c.perIP[key] == 0 {
		delete(c.perIP, key)
	}
}

func tooManyConnections(limit int, why string) *proto.Error {
	return LimitError(proto.CodeTooManyConnections, limit, "the limit of %d connections has been reached: %s", limit, why)
}

// LimitError returns an error that tells the client which limit it has exceeded.
func LimitError(code proto.Code, limit int, format string, args ...any) *proto.Error {
	return &proto.Error{Code: code, Text: fmt.Sprintf(format, args...), Limit: uint64(limit)}
}
