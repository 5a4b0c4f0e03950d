package segment

import (
	"encoding/binary"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Where the scrubber is, for the next start. A pass over many terabytes takes
// longer than a broker runs between two restarts: if each start began anew, the
// last partitions would never be read. The file is a hint: one that is missing,
// damaged or of another layout begins a new pass.
//
//	meta/scrub-NN   0 ended began i64 | 8 pass began i64 | 16 partition id u64 | 24 index u64
const scrubPlaceBytes = 32

// scrubSaveNanos is the least time between two saves within a pass.
const scrubSaveNanos = 60e9

// resume orders the logs and goes on where the last process was.
func (c *scrubber) resume() {
	slices.Sort(c.ids)
	c.savedAt = c.mono
	h, b, err := format.LoadMetaFile(c.ports.FS, format.ScrubPlacePath(c.shard))
	if err != nil || h.Incarnation != c.folder.Incarnation || h.Layout != c.folder.Layout() ||
		len(b) != scrubPlaceBytes {
		return
	}
	at := func(i int) uint64 { return binary.BigEndian.Uint64(b[i:]) }
	ended, began := int64(at(0)), int64(at(8))
	if ended < 0 || began < 0 || ended > c.wall || began > c.wall { // of another clock
		return
	}
	c.endedBegan, c.passBegan = ended, began
	if began == 0 {
		return
	}
	c.pass = scrubCursor{id: core.PartitionID(at(16)), index: core.Index(at(24)), began: began}
	for id, l := range c.logs.byID {
		if id >= c.pass.id {
			c.passLeft += l.sealedBytes()
		}
	}
}

// save has the place written down, now or when it is time again.
func (c *scrubber) save(now bool) {
	if c.saveBusy || c.full || c.stopping || !now && c.mono-c.savedAt < scrubSaveNanos {
		return
	}
	c.savedAt, c.saveBusy = c.mono, true
	// The segment under way is read again from its beginning.
	index := c.pass.index
	if c.current != nil && !c.forAsk {
		index = c.current.header.BaseIndex
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(c.endedBegan))
	b = binary.BigEndian.AppendUint64(b, uint64(c.passBegan))
	b = binary.BigEndian.AppendUint64(b, uint64(c.pass.id))
	b = binary.BigEndian.AppendUint64(b, uint64(index))
	c.jobs.submit(&scrubPlaceSave{scrubber: c, body: b})
}

// scrubPlaceSave is the job that writes the place down.
type scrubPlaceSave struct {
	scrubber *scrubber
	body     []byte
	err      error
}

func (j *scrubPlaceSave) Run() {
	d := j.scrubber.folder // without a copy: it is a hint
	j.err = d.PutFile(format.ScrubPlacePath(j.scrubber.shard),
		format.MakeMetaFile(d.Incarnation, d.Layout(), j.body))
}

func (j *scrubPlaceSave) Done() {
	j.scrubber.saveBusy = false
	if j.err != nil {
		j.scrubber.log.Debug("cannot save the scrubber's position; some data will be scrubbed again after a restart",
			"error", j.err)
	}
}
