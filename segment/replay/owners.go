package replay

import "github.com/pulsemq/pulsemq/core"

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

// supersedes reports whether j has more trustworthy records of a partition than another journal.
func (j *Journal) supersedes(other *Journal, id core.PartitionID) bool {
	if intact := j.Corruptions == 0; intact != (other.Corruptions == 0) {
		return intact
	}
	return j.Partitions[id].lastIndex() > other.Partitions[id].lastIndex()
}

// lastIndex returns the highest index that the partition's records mention.
func (p *Partition) lastIndex() core.Index {
	last := max(p.Checkpoint.Durable, p.Mark.Durable)
	for i := range p.Frames {
		last = max(last, p.Frames[i].Index)
	}
	return last
}
