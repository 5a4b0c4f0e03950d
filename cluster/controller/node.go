package controller

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// Report is how a node is, by its own word.
type Report struct {
	Node core.NodeID
	// Heard are the nodes that it hears.
	Heard []core.NodeID
	// Unfit nodes lead only what nobody else can: their disk is full or fails, or they are
	// stopping. They get no new replicas either.
	Unfit bool
}

type node struct {
	Report
	at    int64 // of the last report
	both  int64 // when it and this node heard each other last
	since int64 // it has lived without a break
	ended bool
	// unfitUntil is for how long the last NoteUnfit holds.
	unfitUntil int64
	// clockWrongUntil is the same for the last NoteClockWrong.
	clockWrongUntil int64
}

// Heard takes the report of a node, this one's own included.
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

// Ended says that a node's process has ended: its connections are closed, and nobody listens at its
// address. Nothing has to be waited for then.
func (c *Controller) Ended(id core.NodeID) {
	if c.nodes[id] == nil {
		c.nodes[id] = &node{}
	}
	c.nodes[id].ended = true
}

// alive says whether a node can be counted on.
func (c *Controller) alive(id core.NodeID, now int64) bool {
	n := c.nodes[id]
	return n != nil && !n.ended && now-n.both < int64(silenceMax)
}

// dead says whether a node has to be done without. Who has not spoken yet has time to do so.
func (c *Controller) dead(id core.NodeID, now int64) bool {
	n := c.nodes[id]
	if n != nil && n.ended {
		return true
	}
	return !c.alive(id, now) && now-c.began >= int64(silenceMax)
}

// healthy says whether a node has lived for long enough to be given work that others do well.
func (c *Controller) healthy(id core.NodeID, now int64) bool {
	return c.alive(id, now) && !c.shunned(id, now) && now-c.nodes[id].since >= int64(healthyAfter)
}

// reaches says whether a node and a majority of others hear each other.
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
