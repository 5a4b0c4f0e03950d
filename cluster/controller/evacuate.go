package controller

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

const (
	// ineligibleTTL is how long a node counts as ineligible after one of its shards reports it.
	ineligibleTTL = int64(time.Second)

	// evacuateInterval is the time between two requests to the leaders on ineligible nodes.
	evacuateInterval = int64(300 * time.Millisecond)
)

// avoidsLeadership reports whether a node should lead only the partitions that no other node can.
func (c *Controller) avoidsLeadership(id core.NodeID, now int64) bool {
	return c.nodes[id].ineligible || now < c.nodes[id].clockSkewedUntil || slices.Contains(c.barred, id) ||
		slices.Contains(c.Demoted, id)
}

// evacuate asks all leaders on ineligible nodes to transfer leadership at once. The controller
// doesn't know which followers are in sync, and a leader ignores a transfer to one that isn't. Each
// round of requests therefore proposes a partition's next candidate. Only its first request favors the preferred racks.
func (c *Controller) evacuate(now int64, m *cluster.Metadata, o *Actions) {
	ineligible := func(id core.NodeID) bool { return c.alive(id) && c.avoidsLeadership(id, now) }
	if now < c.evacuateAt {
		return
	}
	if !slices.ContainsFunc(m.Nodes(), func(n cluster.Node) bool { return n.Leaders > 0 && ineligible(n.ID) }) {
		c.evacuating = nil
		return
	}
	tried := c.evacuating
	c.evacuateAt, c.evacuating = now+evacuateInterval, map[Epoch]core.NodeID{}
	m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
		if !ineligible(a.Leader) {
			return true
		}
		if candidates := c.successors(now, m, a); len(candidates) > 0 {
			epoch, turn := Epoch{Partition: id, Epoch: a.Epoch}, len(c.evacuating)
			preferred := func(node core.NodeID) bool { return m.InLeaderRacks(id, node) && !m.Node(node).Draining }
			if last := slices.Index(candidates, tried[epoch]); last >= 0 {
				turn = last + 1
			} else if slices.ContainsFunc(candidates, preferred) {
				candidates = slices.DeleteFunc(candidates, func(node core.NodeID) bool { return !preferred(node) })
			}
			c.evacuating[epoch] = candidates[turn%len(candidates)]
			o.Transfers = append(o.Transfers, Transfer{epoch, c.evacuating[epoch]})
		}
		return true
	})
}

// successors lists the voters that may take over from a leader that avoids leadership. A draining node
// would only pass the partition on, so it is the last resort, unless the leader can't serve at all.
func (c *Controller) successors(now int64, m *cluster.Metadata, a *cluster.LeaderAssignment) []core.NodeID {
	except := func(unwanted func(core.NodeID) bool) []core.NodeID {
		return slices.DeleteFunc(slices.Clone(a.Voters), func(id core.NodeID) bool {
			return !c.canLead(id, a) || unwanted(id)
		})
	}
	willing := except(func(id core.NodeID) bool { return c.avoidsLeadership(id, now) })
	if c.nodes[a.Leader].ineligible {
		if len(willing) > 0 {
			return willing
		}
		return except(func(id core.NodeID) bool { return c.nodes[id].ineligible }) // any leader is better than none
	}
	draining := func(id core.NodeID) bool { return m.Node(id).Draining }
	if staying := slices.DeleteFunc(slices.Clone(willing), draining); len(staying) > 0 {
		return staying
	}
	return willing
}
