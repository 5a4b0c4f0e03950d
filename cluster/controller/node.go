package controller

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// NodeStatus is a node's report of its own health.
type NodeStatus struct {
	Node core.NodeID
	// Heard lists the nodes that it hears from.
	Heard []core.NodeID
	// Ineligible is set if its disk is full or failing, or it is shutting down. An ineligible node
	// leads only partitions that no other node can, and gets no new replicas.
	Ineligible bool
}

type node struct {
	NodeStatus
	lastReport  int64 // time of the last report
	lastContact int64 // when it and this node last heard each other
	fitSince    int64 // since when it has been continuously up and fit
	exited      bool
	wasDead     bool // it has returned after this controller counted it as dead
	// ineligibleUntil is when the last ReportIneligible expires.
	ineligibleUntil int64
	// clockSkewedUntil is the same for the last ReportClockSkewed.
	clockSkewedUntil int64
	// shards is empty until the node has been late to start an epoch.
	shards []shardActivity
}

// Heartbeat records a report from any node, including this one.
func (c *Controller) Heartbeat(r NodeStatus, now int64) {
	n := c.nodes[r.Node]
	if n == nil {
		n = &node{lastContact: c.startedAt - int64(nodeTimeout)}
		c.nodes[r.Node] = n
	}
	if !c.alive(r.Node, now) {
		n.fitSince, n.wasDead = now, c.dead(r.Node, now)
	}
	n.NodeStatus, n.lastReport = r, now
	if n.Ineligible = n.Ineligible || now < n.ineligibleUntil; c.avoidsLeadership(r.Node, now) {
		n.fitSince = now
	}
	if r.Node == c.self || slices.Contains(r.Heard, c.self) {
		n.lastContact, n.exited = now, false
		delete(c.Downtime, r.Node)
	}
}

// NodeExited reports that a node's process has exited: its connections are closed and nothing
// listens at its address. The node counts as dead without a timeout.
func (c *Controller) NodeExited(id core.NodeID) {
	if c.nodes[id] == nil {
		c.nodes[id] = &node{}
	}
	c.nodes[id].exited = true
}

// Paused reports that this node did not run for the given time, which ended now. It could not hear
// other nodes then, so that time does not count toward their timeouts.
func (c *Controller) Paused(nanos, now int64) {
	for _, n := range c.nodes {
		n.lastReport, n.lastContact = min(now, n.lastReport+nanos), min(now, n.lastContact+nanos)
	}
}

// alive reports whether a node is known to be up and in contact with this one.
func (c *Controller) alive(id core.NodeID, now int64) bool {
	n := c.nodes[id]
	return n != nil && !n.exited && now-n.lastContact < int64(nodeTimeout)
}

// dead reports whether a node counts as down. A new controller first gives nodes time to report.
func (c *Controller) dead(id core.NodeID, now int64) bool {
	n := c.nodes[id]
	if n != nil && n.exited {
		return true
	}
	return !c.alive(id, now) && now-c.startedAt >= int64(nodeTimeout)
}

// responsive reports whether a node can take part in an election.
func (c *Controller) responsive(id core.NodeID, now int64) bool {
	return c.alive(id, now) && !slices.Contains(c.Failed, id)
}

// gone reports whether a node's leaders must be replaced.
func (c *Controller) gone(id core.NodeID, now int64) bool {
	return c.dead(id, now) || slices.Contains(c.Failed, id)
}

// healthy reports whether a node has been up and fit long enough to take over others' work.
func (c *Controller) healthy(id core.NodeID, now int64) bool {
	return c.alive(id, now) && !c.avoidsLeadership(id, now) &&
		now-c.nodes[id].fitSince >= int64(healthyAfter)
}

// reachesMajority reports whether a node has two-way contact with a majority of the listed nodes.
// If the node is in the list, it counts too.
func (c *Controller) reachesMajority(id core.NodeID, others []core.NodeID, now int64) bool {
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
	return n != nil && !n.exited && !slices.Contains(c.Failed, id) && now-n.lastReport < int64(nodeTimeout) &&
		slices.Contains(n.Heard, other)
}
