package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/lookup"
)

// Read fetches record batches. It returns true if the read finished immediately, from memory or
// with an error. Otherwise Owner.ReadDone is called later.
func (s *Store) Read(r *Read) bool {
	l := r.Log
	r.Reset()
	r.Next = r.Offset
	if l.state == logDropped {
		r.Err = ErrLogDropped
		return true
	}
	if l.swapping() {
		r.Err = ErrStoreBusy
		return true
	}
	if r.tooEarly() || r.Offset > l.end {
		r.Err = &RangeError{Offset: r.Offset, Start: l.start, End: l.end}
		return true
	}
	l.usedAt, r.swaps = s.mono, l.compaction.swaps
	limit, bad := l.readableLimit(r.Offset, min(r.Limit, l.end))
	if bad != nil {
		r.Err = s.confirmedOnly(r, &CorruptError{Start: bad.Start, Next: bad.Next, Cause: bad.Cause})
		return true
	}
	if r.Offset >= limit {
		return true
	}
	i, cached := l.cached(r.Offset)
	if !r.Internal {
		s.tails.cache.recordRead(s.mono)
		r.Log.readUntil = s.mono + idleCacheNanos
		if cached {
			s.stats.ReadsCached++
		} else {
			s.stats.ReadsDisk++
		}
	}
	if cached {
		s.readChunks(r, i, limit)
	} else if !s.reads.begin(r, limit) {
		return false
	}
	return r.Aborted == nil || s.reads.hideAborted(r)
}

// tooEarly reports whether a read begins before the first record that it may get.
func (r *Read) tooEarly() bool {
	return r.Offset < r.Log.start && (!r.AlsoExpired || r.Offset < r.Log.ReadableOffset())
}

// cached returns the position in l.chunks of the chunk that holds an offset, if it is in memory.
func (l *Log) cached(offset core.Offset) (chunk int, ok bool) {
	chunk = l.chunks.findOffset(offset)
	return chunk, chunk < l.chunks.len() && l.chunks.at(chunk).base <= offset
}

// ReadCost estimates the bytes read from disk to fetch one batch at an offset, or returns 0 if the
// batch is in memory. If the active segment's index does not cover the offset, the whole segment
// has to be read.
func (l *Log) ReadCost(offset core.Offset) int64 {
	if _, ok := l.cached(offset); ok {
		return 0
	}
	if g := l.segmentAt(offset); g != nil && g == l.active() && !g.indexed(offset) {
		return g.position
	}
	return readBytesMin + core.IndexIntervalBytes
}

// readableLimit lowers a read's limit to the first corrupt range in its way. If the read starts in
// a corrupt range, it returns that range.
func (l *Log) readableLimit(offset, limit core.Offset) (core.Offset, *CorruptRange) {
	for i := range l.corruptRanges {
		d := &l.corruptRanges[i]
		if errors.Is(d.Cause, format.ErrUnreadable) {
			continue // the disk may be able to read it now
		}
		if offset >= d.Start && offset < d.Next {
			return offset, d
		}
		if d.Start > offset && d.Start < d.Next {
			limit = min(limit, d.Start)
		}
	}
	return limit, nil
}

func (s *Store) readChunks(r *Read, i int, limit core.Offset) {
	l := r.Log
	for ; i < l.chunks.len(); i++ {
		c := l.chunks.at(i)
		if c.base >= limit {
			return
		}
		later := l.bytesAfterChunk(i)
		for at := c.find(r.Next); at < c.used; {
			f := readFrameFields(c.slab.Bytes[at:])
			frameAt := at
			payload := c.slab.Bytes[at+format.FrameHeaderBytes : at+format.FrameHeaderBytes+f.bytes]
			at += format.FrameHeaderBytes + f.bytes
			if f.kind != format.FrameData || f.base+core.Offset(f.span) <= r.Next {
				continue
			}
			if f.base > r.Next {
				if r.Next == r.Offset {
					r.Err = s.confirmedOnly(r, s.recordMissing(l, r.Next, f.base, errNoFrame))
				}
				return
			}
			run, more := r.collect(&f, payload, limit)
			if len(run) > 0 {
				s.recordAppendTime(r, c.appendTime(frameAt))
			}
			left := len(run) + c.used - at + later
			// Copying pays only if it merges slices, and a consumer that is caught up gets one run.
			if len(run) > 0 && (len(r.Slices) == 0 && !more || !s.copySmall(r, run, left)) {
				r.Slices, c.readTo = append(r.Slices, run), max(c.readTo, at)
				if n := len(r.Slabs); n == 0 || r.Slabs[n-1] != c.slab { // consecutive chunks can share a slab
					c.slab.Retain()
					r.Slabs = append(r.Slabs, c.slab)
				}
			}
			if !more {
				return
			}
		}
	}
}

// bytesAfterChunk returns the size of the chunks after chunk i, or readCopySlabMax if that is less.
func (l *Log) bytesAfterChunk(i int) (bytes int) {
	for i++; i < l.chunks.len() && bytes < readCopySlabMax; i++ {
		c := l.chunks.at(i)
		bytes += max(c.used-c.start, core.DiskAlignment)
	}
	return min(bytes, readCopySlabMax)
}

// LookupTime finds the first visible record, in offset order, with a timestamp at or after t
// (milliseconds). The owner is called asynchronously.
func (s *Store) LookupTime(l *Log, t int64, owner LookupOwner) {
	s.lookups.enqueue(l, lookup.Query{Timestamp: t}, owner)
}

// LookupMaxTimestamp finds the first record with the greatest timestamp. The owner is called
// asynchronously.
func (s *Store) LookupMaxTimestamp(l *Log, owner LookupOwner) {
	s.lookups.enqueue(l, lookup.Query{Max: true}, owner)
}
