package segment

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/compact"
)

// onlyUploaded returns those of a log's compactable segments that tiering lets a pass rewrite. They
// must be below the remote end. Otherwise a tombstone could be dropped before it reaches the bucket,
// and a restore would bring back its key. A log that keeps its tombstones needs no such limit.
func (l *Log) onlyUploaded(segments []compact.Segment) []compact.Segment {
	m := l.manifest()
	switch {
	case !l.options.Tiered && (m == nil || len(m.Entries) == 0):
		return segments
	case l.keepsTombstones():
		return segments
	case m == nil || m.Offloads:
		return nil
	}
	n := 0
	for n < len(segments) && segments[n].End.NextOffset <= m.Next {
		n++
	}
	return segments[:n]
}

// keepsTombstones reports whether the topic had offloaded records before it became compacted. A pass
// doesn't see those, so a tombstone may be all that hides an older value.
func (l *Log) keepsTombstones() bool { return l.offloadLimit() > l.start }

// tombstoneNanos returns how long a tombstone stays after it is compacted.
func (l *Log) tombstoneNanos() int64 {
	if l.keepsTombstones() {
		return math.MaxInt64
	}
	return l.options.TombstoneNanos
}

// CompactionID returns a number that changes whenever compaction rewrites a part of this replica's
// log, and that survives a restart. It is 0 if no segment has been compacted.
func (l *Log) CompactionID() uint64 {
	var newest core.SegmentNumber
	for _, g := range l.segments {
		if g.header.ReplacesNext != 0 {
			newest = max(newest, g.header.Segment)
		}
	}
	return uint64(newest)
}
