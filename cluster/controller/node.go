package controller

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// node is what a controller has concluded about a node. Peers has its heartbeats.
type node struct {
	// ineligible is set if its disk is full or stalled, or it is shutting down. An ineligible node
	// leads only partitions that no other node can, and gets no new replicas.
	ineligible bool
	// ineligibleUntil is when the last ReportIneligible expires.
	ineligibleUntil int64
	// clockSkewedUntil is the same for the last ReportClockSkewed.
	clockSkewedUntil int64

	arrivals int   // peer.arrivals at the last Step
	fitSince int64 // since when it has been continuously up and fit
	wasDead  bool  // this controller has counted it as dead
	// shards is empty until the node has been late to start an epoch.
	shards []shardActivity
}

// observe updates the records of this node and of those in Peers. It begins each Step.
func (c *Controller) observe(now int64) {
	c.observeNode(c.self, 0, now)
	for id, p := range c.peers.nodes {
		c.observeNode(id, p.arrivals, now)
	}
}

func (c *Controller) observeNode(id core.NodeID, arrivals int, now int64) {
	if c.nodes[id] == nil {
		c.nodes[id] = &node{fitSince: now}
	}
	n := c.nodes[id]
	arrived := arrivals != n.arrivals
	n.arrivals, n.ineligible = arrivals, now < n.ineligibleUntil
	if arrived || c.avoidsLeadership(id, now) || slices.Contains(c.Failed, id) {
		n.fitSince = now
	}
	if c.peers.Exited(id) || arrived && c.waitedForReports(now) {
		n.wasDead = true
	}
	if c.alive(id) {
		delete(c.Downtime, id)
	}
}

// waitedForReports reports whether this controller has given all nodes time to report.
func (c *Controller) waitedForReports(now int64) bool { return now-c.startedAt >= int64(nodeTimeout) }

// alive reports whether a node is known to be up and in contact with this one.
func (c *Controller) alive(id core.NodeID) bool {
	return id == c.self || c.peers.inContact(id)
}

// dead reports whether a node counts as down.
func (c *Controller) dead(id core.NodeID, now int64) bool {
	return c.peers.Exited(id) || !c.alive(id) && c.waitedForReports(now)
}

// responsive reports whether a node can take part in an election.
func (c *Controller) responsive(id core.NodeID) bool {
	return c.alive(id) && !slices.Contains(c.Failed, id)
}

// gone reports whether a node's leaders must be replaced.
func (c *Controller) gone(id core.NodeID, now int64) bool {
	return c.dead(id, now) || slices.Contains(c.Failed, id)
}

// healthy reports whether a node has been up and fit long enough to take over others' work.
func (c *Controller) healthy(id core.NodeID, now int64) bool {
	return c.alive(id) && !c.avoidsLeadership(id, now) &&
		now-c.nodes[id].fitSince >= int64(healthyAfter)
}

// reachesMajority reports whether a node has two-way contact with a majority of the listed nodes.
// If the node is in the list, it counts too.
func (c *Controller) reachesMajority(id core.NodeID, others []core.NodeID) bool {
	count := 0
	for _, other := range others {
		if other == id || c.hears(id, other) && c.hears(other, id) {
			count++
		}
	}
	return 2*count > len(others)
}

func (c *Controller) hears(id, other core.NodeID) bool {
	switch {
	case slices.Contains(c.Failed, id):
		return false
	case id == c.self:
		return !c.peers.Down(other)
	}
	return !c.peers.Exited(id) && c.peers.Hears(id, other)
}
