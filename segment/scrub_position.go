package segment

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// The scrubber saves its position for the next startup. A pass over many terabytes can take longer
// than a broker's uptime, so starting over each time would never reach the last partitions. The
// file is only a hint: if it is missing, corrupt or from another layout, a new pass starts.
//
//	meta/scrub-NN   0 lastPassStart i64 | 8 passStart i64 | 16 partition id u64 | 24 index u64
const scrubPositionBytes = 32

// scrubSaveNanos is the minimum time between two saves within a pass.
const scrubSaveNanos = 60e9

// resume sorts the logs and restores the position that the previous process saved.
func (c *scrubber) resume() {
	slices.Sort(c.ids)
	c.savedAt = c.mono
	c.countStored()
	c.loadCorruption()
	h, b, err := format.LoadMetaFile(c.ports.FS, format.ScrubPositionPath(c.shard))
	if err != nil || h.DirectoryID != c.dataDir.DirectoryID || h.Layout != c.dataDir.Layout() ||
		len(b) != scrubPositionBytes {
		return
	}
	at := func(i int) uint64 { return binary.BigEndian.Uint64(b[i:]) }
	ended, began := int64(at(0)), int64(at(8))
	if ended < 0 || began < 0 || ended > c.wall || began > c.wall { // from a different clock
		return
	}
	c.lastPassStart, c.passStart = ended, began
	if began == 0 {
		return
	}
	c.pass = scrubCursor{id: core.PartitionID(at(16)), index: core.Index(at(24)), began: began}
	for id, l := range c.logs.byID {
		if id >= c.pass.id {
			c.passBytesLeft += l.sealedBytes()
		}
	}
}

// save persists the position if now is set or the save interval has passed.
func (c *scrubber) save(now bool) {
	if c.saveBusy || c.full || c.stopping || !now && c.mono-c.savedAt < scrubSaveNanos {
		return
	}
	c.savedAt, c.saveBusy = c.mono, true
	// After a restart, the current segment is scrubbed again from its beginning.
	index := c.pass.index
	if c.current != nil && c.cursor == &c.pass {
		index = c.current.header.BaseIndex
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(c.lastPassStart))
	b = binary.BigEndian.AppendUint64(b, uint64(c.passStart))
	b = binary.BigEndian.AppendUint64(b, uint64(c.pass.id))
	b = binary.BigEndian.AppendUint64(b, uint64(index))
	c.jobs.submit(&funcJob{
		run: func() error { // the file is only a hint, so it has no backup copy
			return c.dataDir.PutFile(format.ScrubPositionPath(c.shard),
				format.MakeMetaFile(c.dataDir.DirectoryID, c.dataDir.Layout(), b))
		},
		done: func(err error) {
			if c.saveBusy = false; err != nil {
				c.log.Debug("cannot save the scrubber's position; some data will be scrubbed again after a restart",
					"error", err)
			}
		}})
}
