package cluster

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// shardPlacer spreads new partitions over the shards of their nodes. Nodes and shards are both
// assigned round-robin, so without it, three nodes with 24 shards would each lead on only 8 of them.
//
// It only orders the nodes before a placement and the partitions after it, so the nodes stay as
// balanced as without it. The zero value changes nothing.
type shardPlacer struct {
	m *Metadata
	// first is the expected ID of the first new partition. If another command takes it, the topic
	// shifts by a few shards and is still evenly spread.
	first             core.PartitionID
	stripe            int // the highest shard count of any node
	replicas, leaders shardLoad
}

func (m *Metadata) newShardPlacer(recent *RecentLoad) shardPlacer {
	s := shardPlacer{m: m, first: m.ids.at(m.featureLevel).next, replicas: recent.replicas, leaders: recent.leaders}
	for _, counts := range s.leaders {
		s.stripe = max(s.stripe, len(counts))
	}
	if s.stripe <= 1 {
		return shardPlacer{}
	}
	return s
}

// sum returns the total load of a partition's shard on the nodes, which must be registered.
func (s *shardPlacer) sum(load shardLoad, id core.PartitionID, nodes ...core.NodeID) (sum int) {
	for _, node := range nodes {
		at, _ := s.m.nodeAt(node)
		sum += load.get(at, id)
	}
	return sum
}

// sortNodes orders node indexes by the load of the first new partition's shard, so that the least loaded
// wins ties.
func (s *shardPlacer) sortNodes(order []int) {
	if s.stripe == 0 {
		return
	}
	slices.SortStableFunc(order, func(i, j int) int {
		a, b := &s.m.nodes[i], &s.m.nodes[j]
		return cmp.Or(s.sum(s.replicas, s.first, a.ID)-s.sum(s.replicas, s.first, b.ID),
			s.sum(s.leaders, s.first, a.ID)-s.sum(s.leaders, s.first, b.ID))
	})
}

// arrange assigns the replica sets to partition numbers. Partitions that share a shard form a
// column. Each column gets consecutive sets, in which the nodes take turns. Columns of equal length
// then trade places if that moves them to less loaded shards.
func (s *shardPlacer) arrange(sets Placement) Placement {
	if s.stripe == 0 {
		return sets
	}
	placed := make(Placement, len(sets))
	columns, longer := min(len(placed), s.stripe), len(placed)%s.stripe
	for column := range columns {
		for i := column; i < len(placed); i += s.stripe {
			placed[i], sets = sets[0], sets[1:]
		}
	}
	for a := range columns {
		for b := a + 1; b < columns && (a < longer) == (b < longer); b++ {
			if s.cost(placed, a, b)+s.cost(placed, b, a) >= s.cost(placed, a, a)+s.cost(placed, b, b) {
				continue
			}
			for i := 0; a+i < len(placed); i += s.stripe {
				placed[a+i], placed[b+i] = placed[b+i], placed[a+i]
			}
		}
	}
	return placed
}

// cost returns the existing load on the shards that a column's replicas would use at position at.
func (s *shardPlacer) cost(placed Placement, column, at int) (cost int) {
	for i := 0; column+i < len(placed); i += s.stripe {
		r, id := placed[column+i], s.first+core.PartitionID(at+i)
		cost += s.sum(s.leaders, id, r.Leader) + s.sum(s.replicas, id, r.Voters...)
	}
	return cost
}
