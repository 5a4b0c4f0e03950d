package offsetstate

import "slices"

// partitionCountBytes is the size of the partition count in a snapshot.
const partitionCountBytes = positionBytes + 3 + 8

// PartitionCount returns how many of the topic's partitions the table's groups have been started in, or are
// younger than. It is 0 if that is unknown, or if the table has no groups.
func (t *Table) PartitionCount() int { return t.partitionCount }

// HasConsumerGroups reports whether the table has a group without a window.
func (t *Table) HasConsumerGroups() bool { return len(t.byGroup) > len(t.windows) }

// CommittedGroups returns the groups that have an offset and no window, in ascending order.
func (t *Table) CommittedGroups() []string {
	return slices.DeleteFunc(t.names(), func(name string) bool {
		p := t.byGroup[name]
		return p.Offset < 0 || p.levels != nil
	})
}

func (t *Table) applyPartitionCount(e *Entry) Outcome {
	if len(t.byGroup) == 0 || int(e.Offset) <= t.partitionCount {
		return Older
	}
	t.setPartitionCount(int(e.Offset))
	return Done
}

func (t *Table) setPartitionCount(count int) {
	t.bytes += partitionCountBytes * (min(count, 1) - min(t.partitionCount, 1))
	t.partitionCount = count
}

// snapshotPartitionCount returns the entry that restores the count, if there is one.
func (t *Table) snapshotPartitionCount() []*Entry {
	if t.partitionCount == 0 {
		return nil
	}
	return []*Entry{{Kind: PartitionCount, Offset: int64(t.partitionCount)}}
}
