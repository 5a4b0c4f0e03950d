package segment

import (
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

// abortSearch finds the aborted ranges that a partition's table has evicted. A marker comes after the
// batches that it ends, so the search goes forward from the segment with the first offset of
// interest. It uses only the indexes, which stay loaded for the next search, and the frames that are
// not in a segment yet.
//
// The offsets of interest must be in the local segments, or their markers may be gone.
type abortSearch struct {
	first, next core.Offset // the offsets of interest

	filter aborted.Filter // the sets that overlap them
	// unknown has the offsets among them whose markers may have been lost to corruption.
	unknown []format.OffsetRange

	stable     core.Offset    // the markers of all batches below it have been seen
	through    core.Index     // the segments up to this index have been searched
	unreadable *segment       // its index cannot be built
	unwritten  format.Markers // of the frames after the last segment
}

// reset begins a new search and keeps the slices' memory.
func (q *abortSearch) reset(first, next core.Offset) {
	clear(q.filter)
	*q = abortSearch{first: first, next: next, filter: q.filter[:0], unknown: q.unknown[:0]}
}

// advance continues until it has seen the markers of all batches below an offset, or the log ends.
// If it needs the index of a segment first, it returns that segment.
func (q *abortSearch) advance(l *Log, until core.Offset, mono int64) *segment {
	i := sort.Search(len(l.segments), func(i int) bool {
		return l.segments[i].next > q.first && l.segments[i].lastIndex > q.through
	})
	for ; i < len(l.segments) && q.stable < until; i++ {
		g := l.segments[i]
		indexed := g.header.BaseIndex - 1
		if !g.empty() && g != q.unreadable {
			if !g.indexComplete() {
				return g
			}
			g.indexUsed, indexed = mono, g.index.LastIndex
			q.add(&g.index.Markers)
		}
		// Entries that are missing at the end of a segment are not recorded in its index.
		last, next := g.lastIndex, g.next
		if i+1 < len(l.segments) {
			after := &l.segments[i+1].header
			last, next = after.BaseIndex-1, after.BaseOffset
		}
		if indexed < last {
			q.addUnknown(format.OffsetRange{Next: next})
		}
		q.through = g.lastIndex
	}
	if q.stable < until {
		q.addUnwritten(l)
	}
	return nil
}

func (q *abortSearch) add(m *format.Markers) {
	if m.Aborted.Overlaps(q.first, q.next) {
		q.filter = append(q.filter, &m.Aborted)
	}
	q.addUnknown(m.Unknown)
	q.stable = max(q.stable, m.Stable)
}

func (q *abortSearch) addUnknown(r format.OffsetRange) {
	if r.First = max(r.First, q.stable); r.Overlaps(q.first, q.next) {
		q.unknown = append(q.unknown, r)
	}
}

// addUnwritten adds the markers that are only in memory. Some may be uncommitted, but those end
// batches above the stable offset, which no caller asks about.
func (q *abortSearch) addUnwritten(l *Log) {
	from := core.Index(0)
	if g := l.active(); g != nil {
		from = g.lastIndex + 1
	}
	for f, frame := range l.framesFrom(from) {
		if f.kind == format.FrameMarker {
			h := format.DecodeFrameHeader(frame)
			q.unwritten.Add(&h, frame[format.FrameHeaderBytes:])
		}
	}
	q.add(&q.unwritten)
}

// copyRanges returns the ranges of interest, both those that the search has found and the recent ones.
func (q *abortSearch) copyRanges(recent *aborted.Table) (ranges []format.AbortedRange) {
	for _, set := range append(slices.Clip(q.filter), recent.Set()) {
		for _, r := range set.Ranges() {
			if r.First < q.next && r.Next > q.first {
				ranges = append(ranges, r)
			}
		}
	}
	return ranges
}
