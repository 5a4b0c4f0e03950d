package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// ReadBlock serves a read from frames that were downloaded from the bucket, up to a limit. The frames
// must be verified and contiguous up to that limit, and the first must not begin after r.Offset.
//
// As in a local read, an empty batch stands for each sequence of aborted batches. The result is a
// copy, so a client that is slow to take it doesn't keep the frames in memory.
func (s *Store) ReadBlock(r *Read, frames []byte, limit core.Offset) {
	r.Reset()
	r.Next = r.Offset
	b := blockRead{Read: r, limit: limit, covered: r.Offset}
	for more := true; more && r.Next < limit; {
		h := format.DecodeFrameHeader(frames)
		end, before := format.FrameHeaderBytes+int(h.Bytes), r.Next
		if h.Next() > r.Next {
			more = b.collectFrame(&h, frames[format.FrameHeaderBytes:end])
		}
		if r.Next > before {
			s.recordAppendTime(r, h.AppendTime)
		}
		frames = frames[end:]
	}
	b.coverGap()
	if r.Bytes == 0 {
		return
	}
	slab := s.reads.slab(r.Bytes)
	if slab == nil {
		r.Release()
		r.Next, r.Err = r.Offset, ErrStoreBusy
		return
	}
	out := slab.Bytes[:0]
	for _, batches := range r.Slices {
		out = append(out, batches...)
	}
	clear(r.Slices)
	r.Slices, r.Slabs = append(r.Slices[:0], out), append(r.Slabs, slab)
}

// blockRead collects a read's batches as views of downloaded frames.
type blockRead struct {
	*Read
	limit   core.Offset
	covered core.Offset // the end of the last batch; the offsets from there to Next are a gap
}

// collectFrame takes a frame's batches, and reports whether the read wants more.
func (b *blockRead) collectFrame(h *format.FrameHeader, payload []byte) (more bool) {
	for len(payload) > 0 {
		batch := proto.Batch(payload[:format.BatchLength(payload)])
		base, next := core.Offset(batch.BaseOffset()), core.Offset(batch.NextOffset())
		if payload = payload[len(batch):]; next <= b.Next {
			continue
		}
		b.advance(base, h.Term)
		if next > b.limit || !b.fits(batch) {
			return false
		}
		b.coverGap()
		b.Slices, b.Bytes = append(b.Slices, batch), b.Bytes+len(batch)
		b.Records += int(batch.Count())
		b.Next, b.covered, b.Term = next, next, h.Term
	}
	b.advance(h.Next(), h.Term)
	return true
}

// fits reports whether a batch is within the read's limits. The first batch always is.
func (b *blockRead) fits(batch proto.Batch) bool {
	return b.Bytes == 0 || b.Bytes+len(batch) <= b.BytesMax &&
		(b.RecordsMax <= 0 || b.Records+int(batch.Count()) <= b.RecordsMax)
}

// advance moves the read past offsets that have no batch.
func (b *blockRead) advance(to core.Offset, term core.Term) {
	if to = min(to, b.limit); to > b.Next {
		b.Next, b.Term = to, term
	}
}

func (b *blockRead) coverGap() {
	if b.covered < b.Next {
		b.Slices = append(b.Slices, proto.AppendEmptyBatch(nil, int64(b.covered), int64(b.Next), int32(b.Term)))
		b.Bytes += proto.BatchHeaderBytes
		b.AbortedBytes += proto.BatchHeaderBytes
		b.covered = b.Next
	}
}
