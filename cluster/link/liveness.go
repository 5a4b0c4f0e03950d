package link

import (
	"cmp"
	"errors"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// Liveness is what this node knows of the others' lives, by its own ears. A node is heard while the
// pair's pulse is open (Session.Pulse), which ends by itself after SilenceMax, and for as long
// after a connection that broke, unless nobody listens at the node's address any more.
type Liveness struct {
	own   core.NodeID
	nodes []neighbour
}

type neighbour struct {
	node    core.NodeID
	open    *Session // the pulse, nil without one
	until   int64    // monotonic; without a pulse it is heard until then
	hearsUs bool     // as its last ping says
}

// NewLiveness begins with nobody heard.
func NewLiveness(own core.NodeID) *Liveness { return &Liveness{own: own} }

// find is where a node stands or belongs in the list.
func (l *Liveness) find(node core.NodeID) (int, bool) {
	return slices.BinarySearchFunc(l.nodes, node, func(n neighbour, id core.NodeID) int {
		return cmp.Compare(n.node, id)
	})
}

// pulse is the node of which s is the pulse, or nil.
func (l *Liveness) pulse(s *Session) *neighbour {
	if i, ok := l.find(s.peer.Node); ok && l.nodes[i].open == s {
		return &l.nodes[i]
	}
	return nil
}

// Opened takes the news of every session that opens, as the methods below take theirs. What is no
// pulse changes nothing.
func (l *Liveness) Opened(s *Session, now int64) {
	if !s.Pulse() {
		return
	}
	i, ok := l.find(s.peer.Node)
	if !ok {
		if len(l.nodes) == NodesMax {
			l.nodes = slices.DeleteFunc(l.nodes, func(n neighbour) bool { return !n.heard(now) })
			i, _ = l.find(s.peer.Node)
		}
		if len(l.nodes) == NodesMax {
			return // a cluster has no more nodes: these are not its own
		}
		l.nodes = slices.Insert(l.nodes, i, neighbour{node: s.peer.Node})
	}
	l.nodes[i].open = s
}

// Pinged notes whom the node hears.
func (l *Liveness) Pinged(s *Session, p *Ping) {
	if n := l.pulse(s); n != nil {
		n.hearsUs = slices.Contains(p.Heard, l.own)
	}
}

// Closed notes the end of a session.
func (l *Liveness) Closed(s *Session, err error, now int64) {
	n := l.pulse(s)
	if n == nil {
		return
	}
	n.open, n.until = nil, now+int64(SilenceMax)
	var why *Refusal
	if errors.As(err, &why) && why.Reason == ReasonSilence {
		if n.hearsUs = false; !why.Theirs {
			n.until = now // it has been silent for so long already
		}
	}
}

// Refused notes that nobody listens at a node's address: with its connection gone too, its process
// has ended. It says whether that is news.
func (l *Liveness) Refused(node core.NodeID, now int64) bool {
	i, ok := l.find(node)
	if !ok || l.nodes[i].open != nil || l.nodes[i].until <= now {
		return false
	}
	l.nodes[i].until = now
	return true
}

func (n *neighbour) heard(now int64) bool { return n.open != nil || now < n.until }

// Alive tells whether a node is heard and hears this one.
func (l *Liveness) Alive(node core.NodeID, now int64) bool {
	i, ok := l.find(node)
	return ok && l.nodes[i].hearsUs && l.nodes[i].heard(now)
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
