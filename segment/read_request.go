package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// readSlicesMax bounds the slices of one read.
	readSlicesMax = core.ResponseSlicesMax
	// readCopyBytesMax is the size below which consecutive batches are copied into a shared buffer,
	// instead of being returned as a separate slice.
	readCopyBytesMax = 2 << 10
	readCopySlabMax  = 256 << 10
	// frameTimeAt is the position of the append time in a frame header.
	frameTimeAt = format.FrameHeaderBytes - 8
)

// ReadOwner is notified when a read that could not be served from memory finishes.
type ReadOwner interface {
	ReadDone(r *Read)
}

// Read is a request for record batches starting at an offset, and holds the result. It may be
// reused after Reset.
type Read struct {
	Log    *Log
	Offset core.Offset
	// Limit is the end of the offsets that the reader may see. No returned batch extends past it.
	Limit core.Offset
	// BytesMax and RecordsMax limit the result, but the first batch is returned even if it exceeds
	// them. A RecordsMax of 0 means no limit.
	BytesMax   int
	RecordsMax int
	Owner      ReadOwner
	// Internal marks an internal read, which is not counted as a consumer's and does not keep the
	// cache warm.
	Internal bool
	// AlsoExpired lets the read begin before the log start, from Log.ReadableOffset on.
	AlsoExpired bool
	// Uncommitted marks a reader that also wants the batches of aborted transactions.
	Uncommitted bool
	// Aborted, if not nil, hides the batches of aborted transactions: each sequence of them becomes
	// one empty batch. Every transaction below Limit must be decided, and the table must reflect that.
	Aborted *aborted.Table

	// Slices hold consecutive whole batches, and the first may begin before Offset. They are valid
	// until Release.
	Slices  [][]byte
	Slabs   []*core.Slab
	Bytes   int
	Records int
	// Next is the offset after the last batch, or Offset if there is none.
	Next core.Offset
	// Term is the term of the last frame before Next, or 0 if there was none. If the log is rolled
	// back after the read, that offset may get a different term.
	Term core.Term
	// FirstAppendTime is the first batch's append time in Unix nanoseconds, or 0 if there is no
	// batch.
	FirstAppendTime int64
	// Expired is the offset below which every batch of the result is older than the log's TTL.
	Expired core.Offset
	// Filtered counts the records that the read's owner removed from the result. Records still
	// includes them.
	Filtered int
	// AbortedBytes is the size of the batches that Aborted hid. Bytes and Records exclude them.
	AbortedBytes int
	Err          error

	// rereads marks the store's own check of a suspect range. Every other reader gets ErrReadFailed instead of a
	// CorruptError until the corruption is confirmed.
	rereads bool

	swaps      uint32 // logCompaction.swaps when the read began
	copySlab   *core.Slab
	copyAt     int
	copySlices int // how many Slices there were at the last copy
}

// Reset clears the result and keeps the capacity of its slices.
func (r *Read) Reset() {
	r.Slices, r.Slabs = r.Slices[:0], r.Slabs[:0]
	r.Bytes, r.Records, r.Next, r.Term, r.FirstAppendTime, r.Err, r.copySlab, r.copyAt = 0, 0, 0, 0, 0, nil,
		nil, 0
	r.Expired, r.Filtered, r.AbortedBytes = 0, 0, 0
}

// Release frees the memory that backs Slices.
func (r *Read) Release() {
	r.releaseSlabs()
	r.Reset()
}

// Replace substitutes other batches for the result.
func (r *Read) Replace(batches []byte) {
	r.releaseSlabs()
	r.Slabs, r.Slices, r.Bytes = r.Slabs[:0], append(r.Slices[:0], batches), len(batches)
}

func (r *Read) releaseSlabs() {
	for i, slab := range r.Slabs {
		slab.Release()
		r.Slabs[i] = nil
	}
	clear(r.Slices)
}

// recordAppendTime records the append time of the frame whose batches a read has just taken.
func (s *environment) recordAppendTime(r *Read, appended int64) {
	if r.FirstAppendTime == 0 {
		r.FirstAppendTime = appended
	}
	if ttl := r.Log.options.TTLNanos; ttl > 0 && s.age(appended) >= ttl {
		r.Expired = r.Next
	}
}

// collect returns the requested run of batches from a frame's payload, and whether the read wants
// more.
func (r *Read) collect(f *frameFields, payload []byte, limit core.Offset) (run []byte, more bool) {
	end := f.base + core.Offset(f.span)
	if f.base >= r.Next && end <= limit && r.Bytes+len(payload) <= r.BytesMax &&
		(r.RecordsMax <= 0 || r.Records+int(f.span) <= r.RecordsMax) {
		r.Bytes += len(payload)
		r.Records += int(f.span)
		r.Next, r.Term = end, f.term
		return payload, end < limit && len(r.Slices) < readSlicesMax-1
	}
	from := -1
	for at := 0; at+proto.BatchHeaderBytes <= len(payload); {
		b := proto.Batch(payload[at:])
		n := int(format.BatchLength(b))
		if n < proto.BatchHeaderBytes || n > len(b) {
			break
		}
		next := core.Offset(b.NextOffset())
		if next <= r.Next {
			at += n
			continue
		}
		count := int(b.Count())
		if next > limit || r.Bytes > 0 &&
			(r.Bytes+n > r.BytesMax || r.RecordsMax > 0 && r.Records+count > r.RecordsMax) {
			if from < 0 {
				return nil, false
			}
			return payload[from:at], false
		}
		if from < 0 {
			from = at
		}
		at += n
		r.Bytes += n
		r.Records += count
		r.Next, r.Term = next, f.term
	}
	r.Next, r.Term = max(r.Next, min(end, limit)), f.term
	if from < 0 {
		return nil, true // a compacted frame may hold nothing here
	}
	return payload[from:], r.Next < limit && len(r.Slices) < readSlicesMax-1
}

// copySmall copies a few small consecutive batches (run) into the read's shared buffer, so that
// many small frames become one slice instead of hundreds. It returns false if run is too large or
// memory has run out. left is the most that the read can still find, including run.
func (s *environment) copySmall(r *Read, run []byte, left int) bool {
	if len(run) >= readCopyBytesMax {
		return false
	}
	if r.copySlab == nil || r.copyAt+len(run) > len(r.copySlab.Bytes) {
		slab := s.ports.Slabs.Get(max(min(readCopySlabMax, left, r.BytesMax-r.Bytes+len(run)), len(run)))
		if slab == nil {
			r.copySlab = nil
			return false
		}
		r.Slabs = append(r.Slabs, slab)
		r.copySlab, r.copyAt = slab, 0
	}
	if r.copyAt == 0 || len(r.Slices) != r.copySlices { // a new slab, or a long run came in between
		r.Slices = append(r.Slices, nil)
		r.copySlices = len(r.Slices)
	}
	copy(r.copySlab.Bytes[r.copyAt:], run)
	start := r.copyAt - len(r.Slices[len(r.Slices)-1])
	r.copyAt += len(run)
	r.Slices[len(r.Slices)-1] = r.copySlab.Bytes[start:r.copyAt]
	return true
}
