package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/compact"
)

// onlyUploaded returns those of a log's compactable segments that tiering lets a pass rewrite. They
// must be below the remote end. Otherwise a tombstone could be dropped before it reaches the bucket,
// and a restore would bring back its key. A log whose manifest offloads is never compacted, because
// a pass would not see the older values in the bucket.
func (l *Log) onlyUploaded(segments []compact.Segment, level func() core.Level) []compact.Segment {
	m := l.manifest()
	tiered := l.options.Tiered && (level == nil || level() >= core.LevelTiering)
	switch {
	case !tiered && (m == nil || len(m.Entries) == 0):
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
