package controller

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// Report is a node's report of its own health.
type Report struct {
	Node core.NodeID
	// Heard lists the nodes that it hears from.
	Heard []core.NodeID
	// Unfit is set if its disk is full or failing, or it is shutting down. An unfit node leads only
	// partitions that no other node can, and gets no new replicas.
	Unfit bool
}

type node struct {
	Report
	at    int64 // time of the last report
	both  int64 // when it and this node last heard each other
	since int64 // since when it has been continuously up and fit
	ended bool
	// unfitUntil is when the last NoteUnfit expires.
	unfitUntil int64
	// clockWrongUntil is the same for the last NoteClockWrong.
	clockWrongUntil int64
}

// Heard records a report from any node, including this one.
func (c *Controller) Heard(r Report, now int64) {
	n := c.nodes[r.Node]
	if n == nil {
		n = &node{both: c.began - int64(silenceMax)}
		c.nodes[r.Node] = n
	}
	if !c.alive(r.Node, now) {
		n.since = now
	}
	n.Report, n.at = r, now
	if n.Unfit = n.Unfit || now < n.unfitUntil; c.shunned(r.Node, now) {
		n.since = now
	}
	if r.Node == c.own || slices.Contains(r.Heard, c.own) {
		n.both, n.ended = now, false
	}
}

// Ended reports that a node's process has exited: its connections are closed and nothing listens at
// its address. The node counts as dead without a timeout.
func (c *Controller) Ended(id core.NodeID) {
	if c.nodes[id] == nil {
		c.nodes[id] = &node{}
	}
	c.nodes[id].ended = true
}

// alive reports whether a node is known to be up and in contact with this one.
func (c *Controller) alive(id core.NodeID, now int64) bool {
	n := c.nodes[id]
	return n != nil && !n.ended && now-n.both < int64(silenceMax)
}

// dead reports whether a node counts as down. A new controller first gives nodes time to report.
func (c *Controller) dead(id core.NodeID, now int64) bool {
	n := c.nodes[id]
	if n != nil && n.ended {
		return true
	}
	return !c.alive(id, now) && now-c.began >= int64(silenceMax)
}

// healthy reports whether a node has been up and fit long enough to take over others' work.
func (c *Controller) healthy(id core.NodeID, now int64) bool {
	return c.alive(id, now) && !c.shunned(id, now) && now-c.nodes[id].since >= int64(healthyAfter)
}

// reaches reports whether a node has two-way contact with a majority of others.
func (c *Controller) reaches(id core.NodeID, others []core.NodeID, now int64) bool {
	count := 0
	for _, other := range others {
		if other == id || c.hears(id, other, now) && c.hears(other, id, now) {
			count++
		}
	}
	return 2*count > len(others)
}

func (c *Controller) hears(id, other core.NodeID, now int64) bool {
	n := c.nodes[id]
	return n != nil && !n.ended && now-n.at < int64(silenceMax) && slices.Contains(n.Heard, other)
}
