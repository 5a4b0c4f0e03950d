package datadir

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// CorruptRangeBytes is the size of one range in a shard's list of corrupt offsets:
//
//	meta/corrupt-NN   for each range:   0 partition id u64 | 8 start i64 | 16 next i64 | 24 found i64
const CorruptRangeBytes = 32

// LoadCorruption returns a shard's saved list of corrupt offsets, or nil. After a layout change, the
// list also has the ranges of other shards. It returns an error only if a read has failed.
func (d *Dir) LoadCorruption(shard core.ShardID) ([]byte, error) {
	h, b, err := format.LoadMetaFile(d.fs, format.CorruptionPath(shard))
	if readFailed(err) {
		return nil, fmt.Errorf("%s cannot be read; if that lasts, remove it and run pulsectl scrub start: %w",
			format.CorruptionPath(shard), err)
	}
	// The file has a later layout if a layout change was interrupted.
	if err != nil || h.DirectoryID != d.DirectoryID || h.Layout < d.layout {
		return nil, nil
	}
	return b[:len(b)-len(b)%CorruptRangeBytes], nil
}

// SaveCorruption replaces a shard's list of corrupt offsets.
func (d *Dir) SaveCorruption(shard core.ShardID, ranges []byte) error {
	return d.PutFile(format.CorruptionPath(shard), format.MakeMetaFile(d.DirectoryID, d.layout, ranges))
}

// copyCorruption carries the lists of corrupt offsets over to the next layout. Every shard gets all
// ranges, so the files stay valid for the current layout until the switch.
func (d *Dir) copyCorruption(next *Dir) error {
	var all []byte
	listed := map[string]bool{}
	for shard := range core.ShardID(d.shards) {
		ranges, err := d.LoadCorruption(shard)
		if err != nil {
			return err
		}
		for r := range slices.Chunk(ranges, CorruptRangeBytes) {
			if !listed[string(r)] {
				listed[string(r)], all = true, append(all, r...)
			}
		}
	}
	if len(all) == 0 {
		return nil
	}
	for shard := range core.ShardID(next.shards) {
		if err := next.SaveCorruption(shard, all); err != nil {
			return err
		}
	}
	return nil
}
