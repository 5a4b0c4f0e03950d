package segment

import "github.com/pulsemq/pulsemq/core"

// HoldCompaction keeps new compaction passes over a log from starting until ReleaseCompaction. It
// reports whether no pass is running. From then on, the log's records stay as they are.
func (s *Store) HoldCompaction(l *Log) (idle bool) {
	l.compaction.held = true
	return s.compactor.target != l
}

// ReleaseCompaction undoes HoldCompaction.
func (l *Log) ReleaseCompaction() { l.compaction.held = false }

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
