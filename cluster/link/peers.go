package link

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/pulsemq/pulsemq/core"
)

// AcceptedMax bounds the connections that other nodes have opened, with those that have not said
// who they are yet.
const AcceptedMax = 4096

// Peers are the connections of one thread with other nodes. Its owner hears of every session what
// Owner says.
type Peers struct {
	Owner
	Self     Self
	Liveness *Liveness
	// Ended is told once that the process of a node that was heard has ended. May be nil.
	Ended func(core.NodeID)

	links    []*Link
	accepted []*Session
	urgent   bool  // some link is
	now      int64 // monotonic, of the last tick
}

// NewPeers begins without connections.
func NewPeers(self Self, owner Owner) *Peers {
	return &Peers{Owner: owner, Self: self, Liveness: NewLiveness(self.Hello.Node)}
}

// Add makes the link of a shard to a node, 0 for whoever is at the address that its owner dials.
func (p *Peers) Add(shard core.ShardID, node core.NodeID) *Link {
	l := &Link{Shard: shard, Node: node}
	p.links = append(p.links, l)
	return l
}

// Remove ends a link: its node has left, or is the same as another's, which two addresses may lead
// to. Two links of one shard to one node would replace each other's connections for ever.
func (p *Peers) Remove(l *Link) {
	p.links = slices.DeleteFunc(p.links, func(other *Link) bool { return other == l })
	if l.session != nil {
		l.session.Close(&Refusal{Reason: ReasonRemoved,
			Text: fmt.Sprintf("node %d closed this link", p.Self.Hello.Node)})
	}
}

// Dialed begins the session of a link that Tick wanted dialed, or returns nil when the link was
// removed meanwhile.
func (p *Peers) Dialed(l *Link, conn core.Conn) *Session {
	if !slices.Contains(p.links, l) {
		return nil
	}
	return l.Dialed(&p.Self, conn, p)
}

// Failed tells that a link could not be dialed.
func (p *Peers) Failed(l *Link, err error) {
	l.Failed(p.now, err)
	if errors.Is(err, syscall.ECONNREFUSED) && // somebody answers, and nobody listens
		p.Liveness.Refused(l.Node, p.now) && p.Ended != nil {
		p.Ended(l.Node)
	}
}

// Redial calls dial for the links that do not wait for a tick: those to a node that has just
// connected, and to one whose connection has broken, where a refusal tells that it has ended. It is
// due after every event.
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

// Hurry has the next Redial look at the links to a node.
func (p *Peers) Hurry(node core.NodeID) {
	for _, l := range p.links {
		if l.Node == node {
			l.urgent, p.urgent = true, true
		}
	}
}

// Accept begins the session of a connection that was opened from outside, or returns nil when there
// are too many.
func (p *Peers) Accept(conn core.Conn) *Session {
	if len(p.accepted) >= AcceptedMax {
		return nil
	}
	s := p.Self.Accept(conn, p)
	p.accepted = append(p.accepted, s)
	return s
}

// Tick is due every PingInterval. It calls dial for each link that wants a connection.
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
}

// Opened replaces an older connection of the same link: the node that has dialed anew knows better
// than this one whether it still stands, and must not have the credit twice.
func (p *Peers) Opened(s *Session) {
	if !s.dialed {
		p.Hurry(s.peer.Node)
		for _, older := range p.accepted {
			if older != s && older.Open() && older.peer.Node == s.peer.Node &&
				older.shard == s.shard {
				older.Close(&Refusal{Reason: ReasonReplaced,
					Text: fmt.Sprintf("node %d has reconnected", s.peer.Node)})
			}
		}
	}
	p.Liveness.Opened(s, p.now)
	p.Owner.Opened(s)
}

// Pinged notes whom the node hears.
func (p *Peers) Pinged(s *Session, ping *Ping) {
	p.Liveness.Pinged(s, ping)
	p.Owner.Pinged(s, ping)
}

// Closed notes the end of a session. With a pulse that has fallen silent all connections with the
// node end: what they had under way would come back to life late, as TCP tries less and less often,
// and connecting anew does not.
func (p *Peers) Closed(s *Session, err error) {
	if errors.Is(err, ErrLost) && s.peer.Node != 0 {
		p.Hurry(s.peer.Node)
	}
	silent := false
	if why := (*Refusal)(nil); errors.As(err, &why) {
		silent = why.Reason == ReasonSilence && p.Liveness.pulse(s) != nil
	}
	p.Liveness.Closed(s, err, p.now)
	p.Owner.Closed(s, err)
	if !silent {
		return
	}
	text := fmt.Sprintf("node %d and node %d cannot reach each other", p.Self.Hello.Node,
		s.peer.Node)
	for _, other := range p.accepted {
		other.closeWith(s.peer.Node, text)
	}
	for _, l := range p.links {
		if l.session != nil {
			l.session.closeWith(s.peer.Node, text)
		}
	}
}

// closeWith closes an open connection with a node that is silent.
func (s *Session) closeWith(node core.NodeID, text string) {
	if s.Open() && s.peer.Node == node {
		s.Close(&Refusal{Reason: ReasonSilence, Text: text})
	}
}
