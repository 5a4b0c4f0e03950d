package cluster

import "github.com/pulsemq/pulsemq/core"

// partitionIDs records which partition IDs have been assigned.
//
// IDs come from one counter. From core.LevelSafeguards on, core.PartitionIDStriped is added to it.
// The counter does not restart, so the low 32 bits of an ID stay unique, which the producer IDs of
// schedulers rely on. A gap that SkipAhead left before the switch also covers the striped IDs that a
// lost majority may have assigned.
type partitionIDs struct {
	next core.PartitionID
	// hashedEnd is the counter's value at the switch to striped IDs, or 0 before that. The IDs in
	// [hashedEnd, hashedEnd+core.PartitionIDStriped) were never assigned, so data with such an ID is
	// quarantined instead of deleted.
	hashedEnd core.PartitionID
}

// at returns the state in which next is the ID that a new partition gets at a feature level.
func (ids partitionIDs) at(level core.Level) partitionIDs {
	if level < core.LevelSafeguards || ids.striped() {
		return ids
	}
	return partitionIDs{next: ids.next + core.PartitionIDStriped, hashedEnd: ids.next}
}

func (ids partitionIDs) striped() bool { return ids.next >= core.PartitionIDStriped }

// assigned reports whether an ID was given to a partition, which may have been deleted since.
func (ids partitionIDs) assigned(id core.PartitionID) bool {
	skipped := ids.striped() && ids.hashedEnd <= id && id < ids.hashedEnd+core.PartitionIDStriped
	return core.PartitionIDFirst <= id && id < ids.next && !skipped
}

// rotateShardsAfter skips an ID after a new topic that has equally many partitions on all shards. The next topic's
// partition 0, which is often the busiest, then gets another shard. The skipped ID counts as a deleted partition.
// A standalone broker skips none, because its metadata has no shard count. From core.LevelProgress on, each node
// chooses its shards instead.
func (m *Metadata) rotateShardsAfter(topic *core.Topic) {
	if m.featureLevel < core.LevelRecovery || m.featureLevel >= core.LevelProgress || core.IsCoordinatorTopic(topic.Name) {
		return
	}
	several := false
	for i := range m.nodes {
		if shards := int(m.nodes[i].Shards); shards > 1 {
			if several = true; len(topic.Partitions)%shards != 0 {
				return
			}
		}
	}
	if several {
		m.ids.next++
	}
}
