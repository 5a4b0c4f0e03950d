package controller

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// unfitFor is how long a node counts as unfit after one of its shards reports it.
	unfitFor = int64(time.Second)

	// evacuatePause is the time between two requests to the leaders on unfit nodes.
	evacuatePause = int64(300 * time.Millisecond)
)

func (c *Controller) unfit(id core.NodeID, now int64) {
	if n := c.nodes[id]; n != nil {
		n.Unfit, n.unfitUntil = true, now+unfitFor
	}
}

// clockWrong keeps a node from leading. It still gets replicas, which do not depend on its clock.
func (c *Controller) clockWrong(id core.NodeID, now int64) {
	if n := c.nodes[id]; n != nil {
		n.clockWrongUntil = now + unfitFor
	}
}

// shunned reports whether a node should lead only the partitions that no other node can.
func (c *Controller) shunned(id core.NodeID, now int64) bool {
	return c.nodes[id].Unfit || now < c.nodes[id].clockWrongUntil
}

// evacuate asks all leaders on unfit nodes to hand off at once. Only a leader knows which followers
// are in sync, and it ignores any other successor, so each round proposes the next candidate.
func (c *Controller) evacuate(now int64, m *cluster.Metadata, o *Orders) {
	unfit := func(id core.NodeID) bool { return c.alive(id, now) && c.shunned(id, now) }
	if now < c.evacuateAt || !slices.ContainsFunc(m.Nodes(), func(n cluster.Node) bool {
		return n.Leaders > 0 && unfit(n.ID)
	}) {
		return
	}
	c.evacuateAt = now + evacuatePause
	c.evacuations++
	turn := c.evacuations
	m.Appointments(func(_ *core.Topic, id core.PartitionID, a *cluster.Appointment) bool {
		if !unfit(a.Leader) {
			return true
		}
		heirs := slices.DeleteFunc(slices.Clone(a.Voters), func(node core.NodeID) bool {
			return !c.may(node, a, now) || unfit(node)
		})
		if len(heirs) > 0 {
			turn++
			o.Yields = append(o.Yields,
				Yield{Epoch{Partition: id, Epoch: a.Epoch}, heirs[turn%len(heirs)]})
		}
		return true
	})
}
