package replay

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Owners returns the shard that is responsible for each partition in a node's journals, which are listed by
// shard. A crash during a move between shards can leave a partition in two journals. Both then describe the same
// log, unless corruption has destroyed the record that released it.
func Owners(journals []*Journal) map[core.PartitionID]core.ShardID {
	owners := map[core.PartitionID]core.ShardID{}
	for shard, j := range journals {
		for id := range j.Partitions {
			if other, found := owners[id]; !found || j.supersedes(journals[other], id) {
				owners[id] = core.ShardID(shard)
			}
		}
	}
	return owners
}

// supersedes reports whether j has newer records of a partition than another journal, or the same ones and no
// corruption. A log is never dropped during a move, so a drop is newer than any move.
func (j *Journal) supersedes(other *Journal, id core.PartitionID) bool {
	p, q := j.Partitions[id], other.Partitions[id]
	if p.isGone() != q.isGone() {
		return p.isGone()
	}
	return cmp.Or(cmp.Compare(p.Checkpoint.Term, q.Checkpoint.Term), cmp.Compare(p.lastIndex(), q.lastIndex()),
		cmp.Compare(other.Corruptions, j.Corruptions)) > 0
}

func (p *Partition) isGone() bool { return p.Checkpoint.Flags&format.CheckpointDropped != 0 }

// lastIndex returns the highest index that the partition's records mention.
func (p *Partition) lastIndex() core.Index {
	last := max(p.Checkpoint.Durable, p.Mark.Durable)
	for i := range p.Frames {
		last = max(last, p.Frames[i].Index)
	}
	return last
}
