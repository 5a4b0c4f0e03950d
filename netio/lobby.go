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

// lobbyShare is how many connections of the lobby may wait in each reactor, and how many more may be
// in the TLS handshake. The oldest is closed first, so silent sockets cannot block the lobby.
func lobbyShare(c *core.Config) int {
	return min(max(c.Network.MaxConnections/16/(c.Broker.Reactors+1), 4), 32)
}

// newLobby returns the limit of the whole lobby, with room for connections that are being closed.
func newLobby(c *core.Config) *connectionLimits {
	size := 2 * lobbyShare(c) * (c.Broker.Reactors + 1)
	return newConnectionLimits(size, size)
}

// entersLobby counts a new connection toward the lobby, if it belongs there and there is room.
func (s *Server) entersLobby(key limitKey) bool {
	return s.security != nil && s.limits.fullFor(key) &&
		s.security.Logins.Required(access.Of(s.views.Load())) && s.lobby.enter(key) == nil
}

// waitInLobby adds a connection to its reactor's part of the lobby.
func (c *Conn) waitInLobby() {
	r := c.reactor
	if r.gate.lobby.Push(c.ref); r.gate.lobby.Len() > r.settings.LobbyMax {
		if oldest := r.conn(r.gate.lobby.Pop()); oldest != nil && !oldest.LoggedIn() {
			oldest.socket.Close()
		}
	}
}

// waitInLobby does the same for a TLS handshake.
func (h *handshakes) waitInLobby(one *handshake, limit int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lobby.Push(one); h.lobby.Len() > limit {
		h.endLocked(h.lobby.Pop())
	}
}

// leaveLobby moves a connection that has authenticated as p out of the lobby, if it is there.
func (c *Conn) leaveLobby(p *Principal) *proto.Error {
	s := c.polled
	if s == nil || s.awaited == nil {
		return nil
	}
	if s.awaited.fullFor(s.address) &&
		c.reactor.gate.meters.displace(p.meter, p.permissions.Administers()) {
		s.awaited.force(s.address)
	} else if e := s.awaited.enter(s.address); e != nil {
		return e
	}
	s.limits.leave(s.address)
	s.limits, s.awaited = s.awaited, nil
	return nil
}

// displace has the principal with the most connections close one, if that is fair to the principal
// of a new connection. The meter of that principal already counts the new connection.
func (l *meters) displace(newcomer *meter, administrator bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	var largest *meter
	most := 0
	for name, m := range l.byName {
		kept := m.connections - int(m.surplus.Load())
		if kept > most && m != newcomer && !strings.HasPrefix(name, localPrefix) {
			largest, most = m, kept
		}
	}
	fair := newcomer.connections < most ||
		administrator && newcomer.connections <= administratorConnections
	if largest == nil || !fair {
		return false
	}
	largest.surplus.Add(1)
	return true
}

var errDisplaced = &proto.Error{Code: proto.CodeTooManyConnections,
	Text: "the broker has reached network.max-connections, and closed this connection to make room for a principal with fewer connections"}

// giveWay closes the connection if its principal has to make room for others.
func (c *Conn) giveWay() {
	m := c.Principal.meter
	if m == nil || !c.Open() {
		return
	}
	if n := m.surplus.Load(); n > 0 && m.surplus.CompareAndSwap(n, n-1) {
		c.Audit(core.AuditLogin, core.AuditEnded, "", errDisplaced.Text)
		c.dismiss(errDisplaced)
		c.ended -= lingerTime // the next tick frees its place
		c.reactor.gate.leave(c.Principal, c.reactor.now)
		c.Principal = stranger // so that the next newcomer does not count this connection
	}
}
