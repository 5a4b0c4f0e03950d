package controller

import (
	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// shardActivity distinguishes a new leader that is busy from one that hangs. Heartbeats can't, because
// another thread sends them.
type shardActivity struct {
	heardAt         int64 // when it last reported on a partition
	nextProbeAt     int64
	activatingUntil int64 // activationTimeout after one of its epochs last became active
}

// shard returns the activity of a partition's shard on a node, or nil if the node has never been probed.
func (c *Controller) shard(node core.NodeID, id core.PartitionID) *shardActivity {
	n := c.nodes[node]
	if n == nil || len(n.shards) == 0 {
		return nil
	}
	return &n.shards[core.ShardOf(id, len(n.shards))]
}

// probe asks a live leader's shard for a sign of life, once per check. The shard has until the next
// check to respond.
func (c *Controller) probe(now int64, leader *cluster.Node, id core.PartitionID, o *Actions) {
	if n, count := c.nodes[leader.ID], max(1, int(leader.Shards)); len(n.shards) != count {
		n.shards = make([]shardActivity, count)
	}
	if s := c.shard(leader.ID, id); now >= s.nextProbeAt {
		s.nextProbeAt = now + int64(activationTimeout)
		o.PositionRequests = append(o.PositionRequests, PositionRequest{leader.ID, []core.PartitionID{id}})
	}
}

// onlyBusy reports whether the leader of an overdue epoch gets more time, because its shard is starting
// other epochs or responds late. A shard with a stuck disk responds at once and starts none. A shard that
// hangs has sent nothing since the previous check.
func (c *Controller) onlyBusy(now int64, e *election, id core.PartitionID, a *cluster.LeaderAssignment) bool {
	s := c.shard(a.Leader, id)
	if s == nil || !c.alive(a.Leader) || c.inactive[Epoch{Partition: id, Epoch: a.Epoch}] >= busyChecksMax {
		return false
	}
	return now < s.activatingUntil || e.awaiting[a.Leader][id] && s.heardAt > c.previousCheckAt
}
