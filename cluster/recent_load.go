package cluster

import "github.com/pulsemq/pulsemq/core"

// recentPartitions is how many of the newest partitions a placement counts. Counting all of them
// would make creating a topic slow in a large cluster.
const recentPartitions = 2048

// RecentLoad counts the newest partitions of each node. The placements of a batch share one, so that each partition is
// looked up only once. It counts a partition as it was at that time, and the nodes must not change. Its zero value is ready to use.
type RecentLoad struct {
	counted []recentPartition // oldest first
	next    core.PartitionID  // the first that has not been looked up

	replicas, leaders shardLoad
	// queueLeaders counts the partitions of topics that have a dead-letter topic. Most dead-letter topics are idle,
	// so nodes that lead equally many partitions can still lead unequally many queues.
	queueLeaders []int
}

type recentPartition struct {
	*core.TopicPartition
	ofQueue bool
}

// update counts the partitions that are new since the last call, and drops those that are no longer recent.
func (r *RecentLoad) update(m *Metadata) {
	if r.queueLeaders == nil {
		r.replicas, r.leaders, r.queueLeaders = m.newShardLoad(), m.newShardLoad(), make([]int, len(m.nodes))
	}
	end := m.ids.at(m.featureLevel).next
	first := max(end-recentPartitions, core.PartitionIDStriped)
	for ; len(r.counted) > 0 && r.counted[0].ID < first; r.counted = r.counted[1:] {
		r.add(m, r.counted[0], -1)
	}
	for r.next = max(r.next, first); r.next < end; r.next++ {
		if topic, number, state := m.Partition(r.next); state == PartitionLive {
			p := recentPartition{&topic.Partitions[number], topic.Config.Queue.DeadLetterTopic != ""}
			r.counted = append(r.counted, p)
			r.add(m, p, 1)
		}
	}
}

// add adds a partition to the counts (sign 1) or subtracts it (sign -1).
func (r *RecentLoad) add(m *Metadata, p recentPartition, sign int) {
	if at, known := m.nodeAt(p.Leader); known {
		if r.leaders.add(at, p.ID, sign); p.ofQueue {
			r.queueLeaders[at] += sign
		}
	}
	for _, node := range p.Voters {
		if at, known := m.nodeAt(node); known {
			r.replicas.add(at, p.ID, sign)
		}
	}
}
