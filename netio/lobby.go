package netio

import (
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// The broker learns whose connection it is only after accepting it. So a broker that is at
// network.max-connections and requires authentication accepts a few more connections into a lobby.
// After it has authenticated, such a connection either replaces one of the principal that has the
// most connections, or is refused.

// administratorConnections is how many connections an administrator gets on a full broker, even if
// no other principal has more.
const administratorConnections = 8

// overflowPerReactor is how many connections of the lobby may wait in each reactor, and how many
// more may be in the TLS handshake. The oldest is closed first, so silent sockets cannot block the
// lobby.
func overflowPerReactor(c *core.Config) int {
	return min(max(c.Network.MaxConnections/16/(c.Broker.Reactors+1), 4), 32)
}

// newOverflowLimits returns the limit of the whole lobby, with room for connections that are being
// closed.
func newOverflowLimits(c *core.Config) *connectionLimits {
	size := 2 * overflowPerReactor(c) * (c.Broker.Reactors + 1)
	return newConnectionLimits(size, size)
}

// acquireOverflow counts a new connection toward the lobby, if it belongs there and there is room.
func (s *Server) acquireOverflow(key limitKey) bool {
	return s.security != nil && s.limits.fullFor(key) &&
		s.security.Logins.Required(access.Of(s.views.Load())) && s.overflow.acquire(key) == nil
}

// addOverflow adds a connection to its reactor's part of the lobby.
func (c *Conn) addOverflow() {
	r := c.reactor
	if r.auth.overflow.Push(c.ref); r.auth.overflow.Len() > r.settings.OverflowMax {
		if oldest := r.conn(r.auth.overflow.Pop()); oldest != nil && !oldest.LoggedIn() {
			oldest.socket.Close()
		}
	}
}

// addOverflow does the same for a TLS handshake.
func (h *handshakes) addOverflow(one *handshake, limit int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.overflow.Push(one); h.overflow.Len() > limit {
		h.endLocked(h.overflow.Pop())
	}
}

// promoteOverflow moves a connection that has authenticated as p out of the lobby, if it is there.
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

// requestEviction has the principal with the most connections close one, if that is fair to the
// principal of a new connection. The meter of that principal already counts the new connection.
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

// evictIfRequested closes the connection if its principal has to make room for others.
func (c *Conn) evictIfRequested() {
	m := c.Principal.meter
	if m == nil || !c.Open() {
		return
	}
	if n := m.pendingEvictions.Load(); n > 0 && m.pendingEvictions.CompareAndSwap(n, n-1) {
		c.Audit(core.AuditLogin, core.AuditEnded, "", errEvicted.Text)
		c.endWithError(errEvicted)
		c.endedAt -= lingerTime // the next tick frees its place
		c.reactor.auth.release(c.Principal, c.reactor.now)
		c.Principal = unauthenticated // so that the next newcomer does not count this connection
	}
}
