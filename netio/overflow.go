package netio

import (
	"cmp"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// The broker learns a connection's principal only after accepting it. So a broker that is at
// network.max-connections and requires authentication accepts a few more, called overflow
// connections. Once an overflow connection has authenticated, it either evicts a connection of the
// principal that has the most, or is rejected.

// administratorConnections is how many connections an administrator can open on a full broker by
// evicting others, even from principals that have fewer.
const administratorConnections = 8

// overflowPerReactor returns how many overflow connections may wait in each reactor. The same
// number may be in the TLS handshake. The oldest is closed first, so idle sockets cannot block new
// ones.
func overflowPerReactor(c *core.Config) int {
	return min(max(c.Network.MaxConnections/16/(c.Broker.Reactors+1), 4), 32)
}

// newOverflowLimits returns the limit on all overflow connections, with a margin for those that are
// being closed.
func newOverflowLimits(c *core.Config) *connectionLimits {
	size := 2 * overflowPerReactor(c) * (c.Broker.Reactors + 1)
	return newConnectionLimits(size, size)
}

// acquireOverflow counts a new connection as an overflow connection. It returns false if the broker
// is not full or has too many overflow connections, or if the listener requires no authentication.
func (s *Server) acquireOverflow(l *Listener, key limitKey) bool {
	return s.security != nil && s.limits.fullFor(key) &&
		cmp.Or(l.PlaintextLogins, s.security.Logins).Required(access.Of(s.views.Load())) && s.overflow.acquire(key) == nil
}

// addOverflow registers an overflow connection with its reactor, and closes the oldest if there are
// too many.
func (c *Conn) addOverflow() {
	r := c.reactor
	if r.auth.overflow.Push(c.ref); r.auth.overflow.Len() > r.settings.OverflowMax {
		if oldest := r.conn(r.auth.overflow.Pop()); oldest != nil && !oldest.LoggedIn() {
			oldest.socket.Close()
		}
	}
}

// addOverflow is Conn.addOverflow for a connection that is in the TLS handshake.
func (h *handshakes) addOverflow(one *handshake, limit int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.overflow.Push(one); h.overflow.Len() > limit {
		h.endLocked(h.overflow.Pop())
	}
}

// promoteOverflow turns an overflow connection that has authenticated as p into a regular one, or
// returns an error if it must be rejected. It does nothing for other connections.
func (c *Conn) promoteOverflow(p *Principal) *proto.Error {
	s := c.rawSocket
	if s == nil || s.regularLimits == nil {
		return nil
	}
	if s.regularLimits.fullFor(s.address) &&
		c.reactor.auth.meters.requestEviction(p.meter, p.permissions.IsAdmin()) {
		s.regularLimits.forceAcquire(s.address)
	} else if e := s.regularLimits.acquire(s.address); e != nil {
		return e
	}
	s.limits.release(s.address)
	s.limits, s.regularLimits = s.regularLimits, nil
	return nil
}

// requestEviction asks the principal with the most connections to close one, and reports whether it
// did. It asks only if the newly authenticated principal (newcomer) has fewer connections than that
// principal, or is an administrator with at most administratorConnections. The newcomer's count
// already includes its new connection.
func (l *meters) requestEviction(newcomer *meter, administrator bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	var largest *meter
	limit := 0
	for name, m := range l.byName {
		kept := m.connections - int(m.pendingEvictions.Load())
		if kept > limit && m != newcomer && !strings.HasPrefix(name, localPrefix) {
			largest, limit = m, kept
		}
	}
	fair := newcomer.connections < limit ||
		administrator && newcomer.connections <= administratorConnections
	if largest == nil || !fair {
		return false
	}
	largest.pendingEvictions.Add(1)
	return true
}

var errEvicted = &proto.Error{Code: proto.CodeTooManyConnections,
	Text: "the broker has reached network.max-connections, and closed this connection to make room for a principal with fewer connections"}

// evictIfRequested closes the connection if its principal has a pending eviction.
func (c *Conn) evictIfRequested() {
	m := c.Principal.meter
	if m == nil || !c.Open() {
		return
	}
	if n := m.pendingEvictions.Load(); n > 0 && m.pendingEvictions.CompareAndSwap(n, n-1) {
		c.Audit(core.AuditLogin, core.AuditEnded, "", errEvicted.Text)
		c.endWithError(errEvicted)
		c.endedAt -= lingerTime // the next tick closes it
		c.reactor.auth.release(c.Principal, c.reactor.now)
		c.Principal = unauthenticated // so that the next eviction does not count this connection
	}
}
