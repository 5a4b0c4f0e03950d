package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// turnGapMax is how much of the time between two calls of Peers.Advance counts toward other nodes' timeouts.
const turnGapMax = int64(300 * time.Millisecond)

// Peers tracks which other nodes are up, from their heartbeats. Every node keeps one, so that a new controller can
// assign leaders immediately. The zero value has heard no node.
//
// Its clock skips the pauses of this process. The controller would otherwise take the other nodes' leaderships after
// a pause, and cancel replica moves to them.
type Peers struct {
	clock      int64
	advancedAt int64 // monotonic
	nodes      map[core.NodeID]peer
}

// peer is what Peers knows about a node. Its times are those of Peers.clock.
type peer struct {
	heard   bool // it has sent a heartbeat since it last exited
	heardAt int64
	hears   []core.NodeID // according to that heartbeat

	arrivals  int   // how often it and this node have begun to hear each other
	contactAt int64 // when they last heard each other

	exited bool // since the last contact
}

// Advance sets the monotonic time. Call it at least every 100 ms.
func (p *Peers) Advance(now int64) {
	p.clock += min(now-p.advancedAt, turnGapMax)
	p.advancedAt = now
}

// Heartbeat records that a node is up, and which nodes it hears. self is this node.
func (p *Peers) Heartbeat(self, from core.NodeID, hears []core.NodeID) {
	n := p.nodes[from]
	n.heard, n.heardAt, n.hears = true, p.clock, hears
	if slices.Contains(hears, self) {
		if !p.inContact(from) {
			n.arrivals++
		}
		n.contactAt, n.exited = p.clock, false
	}
	p.set(from, n)
}

// NodeExited records that a node's process has exited: its connections are closed and nothing listens at its
// address. The node is down without a timeout.
func (p *Peers) NodeExited(id core.NodeID) {
	n := p.nodes[id]
	n.heard, n.exited = false, true
	p.set(id, n)
}

func (p *Peers) set(id core.NodeID, n peer) {
	if p.nodes == nil {
		p.nodes = map[core.NodeID]peer{}
	}
	p.nodes[id] = n
}

// Heard reports whether a node has sent any heartbeat, and has not exited since.
func (p *Peers) Heard(id core.NodeID) bool { return p.nodes[id].heard }

// HeardWithin reports whether that heartbeat is more recent than the given time.
func (p *Peers) HeardWithin(id core.NodeID, d time.Duration) bool {
	return p.Heard(id) && p.clock-p.nodes[id].heardAt < int64(d)
}

// Down reports whether a node has exited, or has not been heard from recently.
func (p *Peers) Down(id core.NodeID) bool { return !p.HeardWithin(id, nodeTimeout) }

// Exited reports whether a node's process has exited, and no new one has been in contact with this node.
func (p *Peers) Exited(id core.NodeID) bool { return p.nodes[id].exited }

// Hears reports whether a node is up and hears another.
func (p *Peers) Hears(id, other core.NodeID) bool {
	return !p.Down(id) && slices.Contains(p.nodes[id].hears, other)
}

// Up returns the nodes that are not down, in ascending order.
func (p *Peers) Up() []core.NodeID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.nodes)), p.Down)
}

// inContact reports whether a node and this one hear each other.
func (p *Peers) inContact(id core.NodeID) bool {
	return !p.Exited(id) && p.contactWithin(id, nodeTimeout)
}

// contactWithin reports whether a node and this one have heard each other more recently than the given time.
func (p *Peers) contactWithin(id core.NodeID, d time.Duration) bool {
	n := p.nodes[id]
	return n.arrivals > 0 && p.clock-n.contactAt < int64(d)
}

// clone returns a snapshot that another thread may read.
func (p *Peers) clone() *Peers {
	return &Peers{clock: p.clock, advancedAt: p.advancedAt, nodes: maps.Clone(p.nodes)}
}
