package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// readSlicesMax bounds the slices of one read.
	readSlicesMax = core.AnswerSlicesMax
	// readCopyBytesMax is below which a run of batches is copied together with others
	// instead of becoming a slice of its own.
	readCopyBytesMax = 2 << 10
	readCopySlabMax  = 256 << 10
	// frameTimeAt is where a frame's header has its append time.
	frameTimeAt = format.FrameHeaderBytes - 8
)

// ReadOwner is told when a read that could not be answered from memory has ended.
type ReadOwner interface {
	ReadDone(r *Read)
}

// Read asks for record batches from an offset on, and holds what was found. A
// Read may be used again after Reset.
type Read struct {
	Log    *Log
	Offset core.Offset
	// Limit is the offset before which all batches must end: the visible end.
	Limit core.Offset
	// BytesMax bounds the batches unless the first one is larger. RecordsMax bounds the
	// records unless the first batch has more; 0 is no bound.
	BytesMax   int
	RecordsMax int
	Owner      ReadOwner
	// Unseen: it is the broker's own look, which counts as no consumer's read and keeps
	// nothing in memory.
	Unseen bool

	// Slices are whole batches, one after the other; a batch may begin before Offset.
	// They are good until Release.
	Slices  [][]byte
	Slabs   []*core.Slab
	Bytes   int
	Records int
	// Next is the offset behind the last batch; Offset when there is none.
	Next core.Offset
	// Term is that of the last frame before Next; 0 when there was none. A log that was rolled back
	// since may know another there.
	Term core.Term
	// Stored is when the first batch was appended, nanoseconds since the Unix epoch; 0 without one.
	Stored int64
	// Expired is the offset before which the batches are older than the log's TTL.
	Expired core.Offset
	// Hidden is how many of Records the owner has taken out.
	Hidden int
	Err    error

	copySlab   *core.Slab
	copyAt     int
	copySlices int // how many Slices there were at the last copy
}

// Reset forgets the result and keeps the memory of its lists.
func (r *Read) Reset() {
	r.Slices, r.Slabs = r.Slices[:0], r.Slabs[:0]
	r.Bytes, r.Records, r.Next, r.Term, r.Stored, r.Err, r.copySlab, r.copyAt = 0, 0, 0, 0, 0, nil,
		nil, 0
	r.Expired, r.Hidden = 0, 0
}

// Release gives back the memory that the slices lie in.
func (r *Read) Release() {
	r.releaseSlabs()
	r.Reset()
}

// Replace puts other batches in the place of those found.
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

// noteTime takes the append time of the frame whose batches a read has just taken.
func (s *environment) noteTime(r *Read, appended int64) {
	if r.Stored == 0 {
		r.Stored = appended
	}
	if ttl := r.Log.options.TTLNanos; ttl > 0 && s.age(appended) >= ttl {
		r.Expired = r.Next
	}
}

// take cuts from a frame's payload the run of batches that the read wants, and
// says whether it wants more behind it.
func (r *Read) take(f *frameFields, payload []byte, limit core.Offset) (run []byte, more bool) {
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
		b := payload[at:]
		n := int(format.BatchLength(b))
		if n < proto.BatchHeaderBytes || n > len(b) {
			break
		}
		next := format.BatchBase(b) + core.Offset(format.BatchSpan(b))
		if next <= r.Next {
			at += n
			continue
		}
		count := int(format.BatchCount(b))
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
	r.Term = f.term
	if from < 0 {
		r.Next = max(r.Next, min(end, limit)) // a compacted frame may hold nothing here
		return nil, true
	}
	r.Next = max(r.Next, min(end, limit))
	return payload[from:], r.Next < limit && len(r.Slices) < readSlicesMax-1
}

// copySmall copies a short run behind the one before, so that an answer of many
// small frames is one slice and not hundreds. False: no memory for it.
func (s *environment) copySmall(r *Read, run []byte) bool {
	if len(run) >= readCopyBytesMax {
		return false
	}
	if r.copySlab == nil || r.copyAt+len(run) > len(r.copySlab.Bytes) {
		slab := s.ports.Slabs.Get(min(readCopySlabMax, max(r.BytesMax-r.Bytes+len(run), len(run))))
		if slab == nil {
			r.copySlab = nil
			return false
		}
		r.Slabs = append(r.Slabs, slab)
		r.copySlab, r.copyAt = slab, 0
	}
	if r.copyAt == 0 || len(r.Slices) != r.copySlices { // or a long run stands between
		r.Slices = append(r.Slices, nil)
		r.copySlices = len(r.Slices)
	}
	copy(r.copySlab.Bytes[r.copyAt:], run)
	start := r.copyAt - len(r.Slices[len(r.Slices)-1])
	r.copyAt += len(run)
	r.Slices[len(r.Slices)-1] = r.copySlab.Bytes[start:r.copyAt]
	return true
}
