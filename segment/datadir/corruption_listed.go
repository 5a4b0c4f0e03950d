package datadir

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// MayListCorruption reports whether a shard's saved list of corrupt ranges has a partition, or can't be read.
func (d *Dir) MayListCorruption(id core.PartitionID) bool {
	for shard := range d.Shards() {
		body, err := d.LoadCorruption(core.ShardID(shard))
		if err != nil {
			return true
		}
		for b := range slices.Chunk(body, CorruptRangeBytes) {
			if core.PartitionID(binary.BigEndian.Uint64(b)) == id {
				return true
			}
		}
	}
	return false
}
