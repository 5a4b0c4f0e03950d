package segment

import (
	"encoding/binary"
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/lookup"
)

// Read looks for batches. True: done now, from memory or with an error; false:
// Owner.ReadDone is called later.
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
	if r.Offset < l.start || r.Offset > l.end {
		r.Err = &RangeError{Offset: r.Offset, Start: l.start, End: l.end}
		return true
	}
	l.usedAt = s.mono
	limit, bad := l.readable(r.Offset, min(r.Limit, l.end))
	if bad != nil {
		r.Err = &CorruptError{Start: bad.Start, Next: bad.Next, Cause: bad.Cause}
		return true
	}
	if r.Offset >= limit {
		return true
	}
	i, cached := l.cached(r.Offset)
	if !r.Unseen {
		s.tails.cache.read(s.mono)
		if cached {
			s.stats.ReadsCached++
		} else {
			s.stats.ReadsDisk++
		}
	}
	if cached {
		s.readChunks(r, i, limit)
		return true
	}
	return s.reads.begin(r, limit)
}

// cached is the chunk in memory that holds an offset.
func (l *Log) cached(offset core.Offset) (chunk int, ok bool) {
	chunk = l.chunks.findOffset(offset)
	return chunk, chunk < l.chunks.len() && l.chunks.at(chunk).base <= offset
}

// Cost is about how many bytes a read of one batch at an offset takes from the disk; 0: it is in
// memory. A segment that is still written may have no index there, and is read up to its end.
func (l *Log) Cost(offset core.Offset) int64 {
	if _, ok := l.cached(offset); ok {
		return 0
	}
	if g := l.segmentAt(offset); g != nil && g == l.active() && !g.indexed(offset) {
		return g.position
	}
	return readBytesMin + core.IndexIntervalBytes
}

// readable bounds a read by the damage in its way: the offset from which on, or
// the range in which it begins.
func (l *Log) readable(offset, limit core.Offset) (core.Offset, *DamageRange) {
	for i := range l.damaged {
		d := &l.damaged[i]
		if errors.Is(d.Cause, format.ErrUnreadable) {
			continue // the device may give it now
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
		retained := false
		for at := c.find(r.Next); at < c.used; {
			f := readFrameFields(c.slab.Bytes[at:])
			stored := at + frameTimeAt
			payload := c.slab.Bytes[at+format.FrameHeaderBytes : at+format.FrameHeaderBytes+f.bytes]
			at += format.FrameHeaderBytes + f.bytes
			if f.kind != format.FrameData || f.base+core.Offset(f.span) <= r.Next {
				continue
			}
			if f.base > r.Next {
				if r.Next == r.Offset {
					r.Err = s.missing(l, r.Next, f.base, errNoFrame)
				}
				return
			}
			run, more := r.take(&f, payload, limit)
			if len(run) > 0 {
				s.noteTime(r, int64(binary.BigEndian.Uint64(c.slab.Bytes[stored:])))
			}
			if len(run) > 0 && !s.copySmall(r, run) {
				r.Slices = append(r.Slices, run)
				if !retained {
					c.slab.Retain()
					r.Slabs = append(r.Slabs, c.slab)
					retained = true
				}
			}
			if !more {
				return
			}
		}
	}
}

// LookupTime finds the first record, by offset, whose timestamp is at or after t
// (milliseconds), among those that readers may see. The owner is told later.
func (s *Store) LookupTime(l *Log, t int64, owner LookupOwner) {
	s.lookups.ask(l, lookup.Query{Timestamp: t}, owner)
}

// LookupMaxTimestamp finds the record with the greatest timestamp, of several the
// first. The owner is told later.
func (s *Store) LookupMaxTimestamp(l *Log, owner LookupOwner) {
	s.lookups.ask(l, lookup.Query{Max: true}, owner)
}
