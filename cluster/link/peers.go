package link

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
)

// AcceptedMax limits a thread's inbound connections, including those that have not sent HELLO yet.
const AcceptedMax = 4096

// Peers manages one thread's connections to other nodes. It forwards every session's events to its
// Owner.
type Peers struct {
	Owner
	Self     Self
	Liveness *Liveness
	// OnExit is called once when the process of a node that was heard has exited. May be nil.
	OnExit func(core.NodeID)
	// OnSilent is called when a node's heartbeat connection has timed out, so that other threads can
	// call CloseSilent. May be nil.
	OnSilent func(core.NodeID)
	// OnTick is called at the end of each Tick. May be nil.
	OnTick func()

	links    []*Link
	accepted []*Session
	urgent   bool  // some link is urgent
	now      int64 // monotonic time of the last tick
}

// NewPeers returns a Peers with no connections.
func NewPeers(self Self, owner Owner) *Peers {
	return &Peers{Owner: owner, Self: self, Liveness: &Liveness{own: self.Hello.Node}}
}

// Add creates a link from a shard to a node. Node 0 means any node at the dialed address.
func (p *Peers) Add(shard core.ShardID, node core.NodeID) *Link {
	l := &Link{Shard: shard, Node: node}
	p.links = append(p.links, l)
	return l
}

// Remove closes a link whose node has left, or that duplicates another link because two addresses
// lead to one node. Duplicate links would keep replacing each other's connections.
func (p *Peers) Remove(l *Link) {
	p.links = slices.DeleteFunc(p.links, func(other *Link) bool { return other == l })
	if l.session != nil {
		l.session.Close(&Rejection{Reason: ReasonRemoved,
			Text: fmt.Sprintf("node %d closed this link", p.Self.Hello.Node)})
	}
}

// Dialed begins the session of a link that was dialed. It returns nil if the link has been removed
// since.
func (p *Peers) Dialed(l *Link, conn core.Conn) *Session {
	if !slices.Contains(p.links, l) {
		return nil
	}
	return l.Dialed(&p.Self, conn, p)
}

// Failed records that dialing a link failed.
func (p *Peers) Failed(l *Link, err error) {
	l.Failed(p.now, err)
	if errors.Is(err, syscall.ECONNREFUSED) && // the host is up, but nothing is listening
		p.Liveness.Refused(l.Node, p.now) && p.OnExit != nil {
		p.OnExit(l.Node)
	}
}

// Redial calls dial for the links that should not wait for a tick. These are links to a node that
// just connected, and links whose connection broke. For a broken link, a refused connection quickly
// reveals that the peer's process has exited. Call Redial after every event.
func (p *Peers) Redial(dial func(*Link)) {
	if !p.urgent {
		return
	}
	p.urgent = false
	for _, l := range p.links {
		if l.redial() {
			dial(l)
		}
	}
}

// RequestRedial makes the next Redial consider the links to a node.
func (p *Peers) RequestRedial(node core.NodeID) {
	for _, l := range p.links {
		if l.Node == node {
			l.urgent, p.urgent = true, true
		}
	}
}

// Accept starts the session of an inbound connection, or returns nil if there are too many.
func (p *Peers) Accept(conn core.Conn) *Session {
	if len(p.accepted) >= AcceptedMax {
		return nil
	}
	s := p.Self.Accept(conn, p)
	p.accepted = append(p.accepted, s)
	return s
}

// Tick must be called every PingInterval. It calls dial for each link that needs a connection.
func (p *Peers) Tick(now int64, dial func(*Link)) {
	p.now = now
	p.Self.Ping.Heard = p.Liveness.AppendHeard(p.Self.Ping.Heard[:0], now)
	p.accepted = slices.DeleteFunc(p.accepted, func(s *Session) bool {
		return s.state == stateClosed
	})
	for _, s := range p.accepted {
		s.Tick(now)
	}
	for _, l := range p.links {
		if l.session != nil {
			l.session.Tick(now)
		}
		if l.Tick(now) {
			dial(l)
		}
	}
	if p.OnTick != nil {
		p.OnTick()
	}
}

// Opened handles a new session, and closes any older connection of the same link. The peer
// redialed, so it considers the old connection dead. Keeping both would grant it credit twice.
func (p *Peers) Opened(s *Session) {
	if !s.dialed {
		p.RequestRedial(s.peer.Node)
		for _, older := range p.accepted {
			if older != s && older.Open() && older.peer.Node == s.peer.Node &&
				older.shard == s.shard {
				older.Close(&Rejection{Reason: ReasonReplaced,
					Text: fmt.Sprintf("node %d has reconnected", s.peer.Node)})
			}
		}
	}
	p.Liveness.Opened(s, p.now)
	p.Owner.Opened(s)
}

// Pinged updates Liveness and forwards the ping to the owner.
func (p *Peers) Pinged(s *Session, ping *Ping) {
	p.Liveness.Pinged(s, ping)
	p.Owner.Pinged(s, ping)
}

// Closed handles the end of a session. If a heartbeat connection timed out, all connections to that
// node are closed.
func (p *Peers) Closed(s *Session, err error) {
	if errors.Is(err, ErrLost) && s.peer.Node != 0 {
		p.RequestRedial(s.peer.Node)
	}
	why, rejected := errors.AsType[*Rejection](err)
	silent := rejected && why.Reason == ReasonTimeout && p.Liveness.byHeartbeat(s) != nil
	p.Liveness.Closed(s, err, p.now)
	p.Owner.Closed(s, err)
	if !silent {
		return
	}
	p.CloseSilent(s.peer.Node)
	if p.OnSilent != nil {
		p.OnSilent(s.peer.Node)
	}
}

// CloseSilent closes all connections with a node whose heartbeat has timed out, because TCP's
// retransmission backoff would make them recover later than new ones.
func (p *Peers) CloseSilent(node core.NodeID) {
	text := fmt.Sprintf("node %d and node %d cannot reach each other", p.Self.Hello.Node, node)
	sessions := slices.Clone(p.accepted)
	for _, l := range p.links {
		sessions = append(sessions, l.session)
	}
	for _, s := range sessions {
		if s != nil && s.Open() && s.peer.Node == node {
			s.Close(&Rejection{Reason: ReasonTimeout, Text: text})
		}
	}
}
