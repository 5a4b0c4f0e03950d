package link

import (
	"cmp"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// Liveness tracks which nodes this node hears from directly. A node counts as heard while the
// heartbeat connection to it is open (see Session.IsHeartbeat). That connection is closed after
// HeartbeatTimeout of silence. If it breaks instead, the node counts as heard for another
// HeartbeatTimeout, unless its address refuses connections.
type Liveness struct {
	own   core.NodeID
	nodes []neighbor
}

type neighbor struct {
	node      core.NodeID
	heartbeat *Session // nil while that connection is down
	until     int64    // monotonic; while heartbeat is nil, the node counts as heard until then
	hearsUs   bool     // according to its last ping
}

// find returns a node's index in the list, or its insertion point.
func (l *Liveness) find(node core.NodeID) (int, bool) {
	return slices.BinarySearchFunc(l.nodes, node, func(n neighbor, id core.NodeID) int {
		return cmp.Compare(n.node, id)
	})
}

// byHeartbeat returns the neighbor whose heartbeat connection is s, or nil.
func (l *Liveness) byHeartbeat(s *Session) *neighbor {
	if i, ok := l.find(s.peer.Node); ok && l.nodes[i].heartbeat == s {
		return &l.nodes[i]
	}
	return nil
}

// Opened records a newly opened session. The Opened, Pinged and Closed methods all ignore sessions
// that are not heartbeat connections.
func (l *Liveness) Opened(s *Session, now int64) {
	if !s.IsHeartbeat() {
		return
	}
	i, ok := l.find(s.peer.Node)
	if !ok {
		if len(l.nodes) == NodesMax {
			l.nodes = slices.DeleteFunc(l.nodes, func(n neighbor) bool { return !n.heard(now) })
			i, _ = l.find(s.peer.Node)
		}
		if len(l.nodes) == NodesMax {
			return // more than a cluster can have, so these are foreign nodes
		}
		l.nodes = slices.Insert(l.nodes, i, neighbor{node: s.peer.Node})
	}
	l.nodes[i].heartbeat = s
}

// Pinged records whether the peer hears this node.
func (l *Liveness) Pinged(s *Session, p *Ping) {
	if n := l.byHeartbeat(s); n != nil {
		n.hearsUs = slices.Contains(p.Heard, l.own)
	}
}

// Closed records the end of a session.
func (l *Liveness) Closed(s *Session, err error, now int64) {
	n := l.byHeartbeat(s)
	if n == nil {
		return
	}
	n.heartbeat, n.until = nil, now+int64(HeartbeatTimeout)
	if why, ok := errors.AsType[*Rejection](err); ok && why.Reason == ReasonTimeout {
		if n.hearsUs = false; !why.Remote {
			n.until = now // it has already been silent for HeartbeatTimeout
		}
	}
}

// Refused records that a node's address refused a connection. If the node's heartbeat connection is
// gone too, its process has exited. In that case the result is true, unless the node had already
// stopped counting as heard.
func (l *Liveness) Refused(node core.NodeID, now int64) bool {
	i, ok := l.find(node)
	if !ok || l.nodes[i].heartbeat != nil || l.nodes[i].until <= now {
		return false
	}
	l.nodes[i].until = now
	return true
}

func (n *neighbor) heard(now int64) bool { return n.heartbeat != nil || now < n.until }

// Alive reports whether this node and the given node hear each other.
func (l *Liveness) Alive(node core.NodeID, now int64) bool {
	i, ok := l.find(node)
	return ok && l.nodes[i].hearsUs && l.nodes[i].heard(now)
}

// Hears reports whether another node hears a third one, according to its last ping.
func (l *Liveness) Hears(other, third core.NodeID) bool {
	i, ok := l.find(other)
	return ok && l.nodes[i].heartbeat != nil && slices.Contains(l.nodes[i].heartbeat.ping.Heard, third)
}

// AppendHeard appends the nodes that are heard, for a ping.
func (l *Liveness) AppendHeard(list []core.NodeID, now int64) []core.NodeID {
	for i := range l.nodes {
		if l.nodes[i].heard(now) {
			list = append(list, l.nodes[i].node)
		}
	}
	return list
}
