package operate

import (
	"context"
	"fmt"
	"slices"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

// transferLookEvery is the polling interval during a leader transfer.
const transferLookEvery = 50 * time.Millisecond

// PlannedMove is a partition that gets other replicas, or another leader.
type PlannedMove struct {
	Topic        string   `json:"topic"`
	Partition    uint32   `json:"partition"`
	Leader       uint32   `json:"leader"`
	NextLeader   uint32   `json:"next_leader,omitempty"`
	Replicas     []uint32 `json:"replicas"`
	NextReplicas []uint32 `json:"next_replicas"`
	Bytes        uint64   `json:"bytes"`
}

// BlockedMove is a copy that waits for disk space or memory.
type BlockedMove struct {
	Topic     string `json:"topic"`
	Partition uint32 `json:"partition"`
	Reason    string `json:"reason"`
}

func (b BlockedMove) String() string {
	return fmt.Sprintf("partition %d of topic %s doesn't fit: %s", b.Partition, b.Topic, b.Reason)
}

// BlockedMoves returns the copies that don't fit.
func (c *ClusterState) BlockedMoves() (list []BlockedMove) {
	for _, b := range c.Blocked {
		list = append(list, BlockedMove(b))
	}
	return list
}

// Change starts a change if execute is set. Either way, it replaces Moves and Blocked with those that the
// change leads to.
func (c *ClusterState) Change(ctx context.Context, a *pulsemq.Admin, change pulsemq.ClusterChange, execute bool) (err error) {
	if c.Moves, c.Blocked, err = a.PreviewCluster(ctx, change); err == nil && execute {
		c.Moves, err = a.AlterCluster(ctx, change)
	}
	return err
}

// MovesLeft returns the pending moves that match concerns (all moves if it is nil), and the bytes
// that their new replicas still have to copy.
func (c *ClusterState) MovesLeft(concerns func(pulsemq.Move) bool) (moves []PlannedMove,
	total uint64) {
	moves = []PlannedMove{}
	for _, m := range c.Moves {
		if concerns != nil && !concerns(m) {
			continue
		}
		p, bytes := c.Partition(m.Topic, m.Partition), uint64(0)
		for _, node := range m.NextReplicas {
			at := slices.IndexFunc(p.Followers, func(f pulsemq.Follower) bool {
				return f.Node == node
			})
			switch n := c.Node(node); {
			case slices.Contains(m.Replicas, node):
			case at < 0, n.ID != 0 && !n.Up:
				// The last known lag of a node that is down may describe a disk that is being replaced.
				bytes += p.SizeBytes
			default:
				bytes += min(p.Followers[at].LagBytes, p.SizeBytes)
			}
		}
		total += bytes
		moves = append(moves, PlannedMove{m.Topic, m.Partition, m.Leader, m.NextLeader, m.Replicas,
			m.NextReplicas, bytes})
	}
	return moves, total
}

// TransferLeader repeats the request until the transfer is complete, because the cluster does not
// persist it.
func TransferLeader(ctx context.Context, a *pulsemq.Admin, topic string,
	partition, to uint32) error {
	for wait := transferLookEvery; ; wait *= 2 {
		moves, err := a.AlterCluster(ctx, pulsemq.TransferLeader(topic, partition, to))
		if len(moves) == 0 {
			return err
		}
		if !core.Sleep(ctx, wait) {
			return fmt.Errorf("node %d is still the leader; run pulsectl cluster partitions to check that node %d is in sync: %w",
				moves[0].Leader, to, ctx.Err())
		}
	}
}
