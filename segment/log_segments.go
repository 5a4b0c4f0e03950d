package segment

import (
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
)

// This file has queries about a log's segments.

// segmentAt returns the segment that holds an offset, or nil.
func (l *Log) segmentAt(offset core.Offset) *segment {
	i := sort.Search(len(l.segments), func(i int) bool {
		return l.segments[i].header.BaseOffset > offset
	})
	if i == 0 || l.segments[i-1].next <= offset {
		return nil
	}
	return l.segments[i-1]
}

// offsetAfterGap returns the base offset of the first segment after an offset that is in no
// segment.
func (l *Log) offsetAfterGap(offset core.Offset) core.Offset {
	for _, g := range l.segments {
		if g.header.BaseOffset > offset {
			return g.header.BaseOffset
		}
	}
	return l.end
}

// segmentByNumber returns the segment with a number, or nil.
func (l *Log) segmentByNumber(n core.SegmentNumber) *segment {
	for _, g := range l.segments {
		if g.header.Segment == n {
			return g
		}
	}
	return nil
}

// restorable reports whether the log could be recovered without its first n+1 segments. That
// requires a verified state file in a later segment. A state file is verified once it has been
// fsynced and read back, or validated at startup.
func (l *Log) restorable(n int) bool {
	return slices.ContainsFunc(l.segments[n+1:], (*segment).hasVerifiedState)
}

// writtenEnd returns the file position up to which the segment's writes have completed.
func (l *Log) writtenEnd(g *segment) int64 {
	for i := range l.chunks.len() {
		if c := l.chunks.at(i); c.segment == g && c.state == chunkIssued {
			return c.position
		}
	}
	return g.position
}

// writtenOffset returns the first offset that has not been written to a segment yet.
func (l *Log) writtenOffset() core.Offset {
	for i := range l.chunks.len() {
		if c := l.chunks.at(i); c.state < chunkWritten {
			return c.base
		}
	}
	return l.end
}

// active returns the segment that is written to, or nil.
func (l *Log) active() *segment {
	if n := len(l.segments); n > 0 {
		return l.segments[n-1]
	}
	return nil
}

// mustRoll reports whether the next write needs a new segment, even if the active segment g has room.
// A copy or a restore can leave a compacted segment at the end of a log. Nothing may be appended to
// it, because its header records its last entry.
func (l *Log) mustRoll(g *segment) bool { return l.writing.rollWanted || g.header.ReplacesNext != 0 }

// rollsBefore reports whether a chunk has to go to a new segment instead of the active segment g.
func (l *Log) rollsBefore(g *segment, c *chunk) bool {
	return !g.empty() &&
		(l.mustRoll(g) || !g.hasRoomForRanges(c.ranges) || g.position+int64(c.bytes()) > l.options.SegmentBytes)
}

// segmentReady reports whether the active segment has room for all pending data, so that no write
// has to wait for a new segment and its directory fsyncs.
//
// It also returns true if the last attempt to create a segment failed. Large batches then wait for
// the next attempt. If it returned false, they would go to the journal, which all partitions share,
// and fill it.
func (l *Log) segmentReady() bool {
	g := l.active()
	return l.writing.createFailed || g != nil && !g.ended && !l.mustRoll(g) &&
		(g.empty() || g.position+l.dirtyBytes <= l.options.SegmentBytes)
}

// indexLimit returns the first log index that readers must ignore in the segment. When part of a
// write is rolled back, its frames may remain intact in the segment's last block. They cannot be
// erased, because a block with durable bytes is never rewritten.
func (g *segment) indexLimit() core.Index {
	for _, after := range g.log.segments {
		if after.header.BaseIndex > g.header.BaseIndex {
			return after.header.BaseIndex
		}
	}
	return g.lastIndex + 1
}
