package schedule

import (
	"errors"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// readFailuresMax limits the backoff after a failed read, which grows by retryWait. It is also how
// many times corrupt data is read before it is skipped, unless the local log has recorded it.
const readFailuresMax = 250

// reader reads the log for a component of the engine. The component calls load in each step until
// the batches have arrived. The reader copies the batches, so it holds none of the store's memory
// and can be dropped at any time.
type reader struct {
	*writer
	read       segment.Read
	busy, done bool
	batches    []byte      // empty if the log is corrupt here
	next       core.Offset // the offset after the batches or the corrupt range
	lost       bool        // the offsets before next are corrupt or trimmed
	retryAt    int64
	failures   int64
	// admit reserves memory for a copy. If it fails, the next load reads again. It may be nil.
	admit func(bytes int) bool
}

// load starts reading the batches at an offset, and reports whether they have arrived. If not, the
// engine will run another step, in which the caller tries again.
func (r *reader) load(offset, limit core.Offset) bool {
	if r.done = r.done && r.read.Offset == offset; r.done || r.busy {
		return r.done
	}
	if r.Shard.Now < r.retryAt {
		r.wakeIn(r.retryAt - r.Shard.Now)
		return false
	}
	r.read.Owner, r.read.Internal, r.busy = r, true, true
	r.read.Offset, r.read.Limit, r.read.BytesMax = offset, limit, stepBytesMax
	r.read.RecordsMax = int(min(limit-offset, math.MaxInt32)) // shortens the disk read
	r.Read(&r.read)
	return r.done
}

// value is like load, for a record that the engine wrote. The value is nil if the record is
// corrupt, and is valid until another record is requested.
func (r *reader) value(offset core.Offset) (value []byte, loaded bool) {
	if !r.load(offset, offset+1) || len(r.batches) == 0 {
		return nil, r.done
	}
	it := &r.Shard.Records
	core.Assert(it.Reset(r.batches, 0) == nil && it.Next(), "the table must point to an existing record")
	return it.Record().Value, true
}

// keep drops the loaded batches before an offset, so that a load of that offset returns the rest.
func (r *reader) keep(offset core.Offset, rest []byte) {
	r.read.Offset, r.batches = offset, append(r.batches[:0], rest...)
}

// release frees the loaded batches.
func (r *reader) release() { r.batches, r.done = nil, false }

// ReadDone copies the batches that were read, or handles the error.
func (r *reader) ReadDone(read *segment.Read) {
	defer read.Release()
	if r.busy = false; r.ended {
		return
	}
	r.wake()
	r.batches, r.next, r.lost = r.batches[:0], read.Next, false
	if read.Err != nil {
		r.next = r.offsetAfterError()
		r.lost = r.next > read.Offset
	} else {
		if r.admit != nil && !r.admit(read.Bytes) {
			return
		}
		r.batches = slices.Grow(r.batches, read.Bytes)
		for _, slice := range read.Slices {
			r.batches = append(r.batches, slice...)
		}
	}
	if r.done = r.next > read.Offset; r.done {
		r.failures = 0
	} else {
		r.retryAt = r.Shard.Now + (1+r.failures)*retryWait
	}
}

// offsetAfterError returns the offset to continue from after a failed read. That is the same
// offset, unless its data is permanently lost: one bad block must not stop all other messages.
func (r *reader) offsetAfterError() core.Offset {
	err, offset := r.ReadError(&r.read), r.read.Offset
	if start := r.Replica.LogStartOffset(); offset < start {
		return start // consumed in the meantime, or by an op lost to corruption
	}
	if errors.Is(r.read.Err, segment.ErrReadFailed) {
		r.failures = min(r.failures+1, readFailuresMax)
	}
	if err.Code != proto.CodeCorruptRecord {
		return offset
	}
	// The next download of a corrupt object may be intact.
	r.failures++
	certain := slices.ContainsFunc(r.Replica.CorruptRanges(), func(d segment.CorruptRange) bool {
		return d.Start <= offset && offset < d.Next
	})
	if !certain && r.failures < readFailuresMax {
		return offset
	}
	r.GiveUpCorrupt(&r.read)
	r.shared.Counts.ScheduledCorruptions++
	r.Shard.ReportLoss(port.LossOfScheduled, "", 1)
	r.Shard.Ports.Log.Error("scheduled messages are corrupt and will not be delivered",
		"topic", r.Topic.Name, "error", r.read.Err)
	return max(offset+1, core.Offset(err.Damage.NextOffset))
}
