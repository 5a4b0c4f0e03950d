package segment

import (
	"slices"

	"github.com/pulsemq/pulsemq/segment/format"
)

// LostOffsets returns the offsets after the log start that this replica is proven to lack: they are missing, or in
// a confirmed corrupt range or bad sector. A replacement of the log may lack only those.
func (l *Log) LostOffsets() OffsetSet {
	lost := []format.OffsetRange{{First: l.offloadLimit(), Next: l.firstStored()}}
	for _, d := range l.corruptRanges {
		if d.proof.Proven() && !isReadError(d.Cause) {
			lost = append(lost, format.OffsetRange{First: d.Start, Next: d.Next})
		}
	}
	for _, g := range l.segments {
		for _, h := range g.badSectors.Holes() {
			lost = append(lost, format.OffsetRange{First: h.OffsetFirst, Next: h.OffsetNext})
		}
	}
	return NewOffsetSet(lost...).Without(OffsetsIn(0, l.start))
}

// MayLackMore reports whether the log has signs of a loss beyond LostOffsets, such as a read error that is not
// explained yet.
func (l *Log) MayLackMore() bool {
	var listed []format.OffsetRange
	for _, d := range slices.Concat(l.corruptRanges, l.ListedCorruption()) {
		listed = append(listed, format.OffsetRange{First: max(d.Start, l.start), Next: d.Next})
	}
	return l.swapping() || len(NewOffsetSet(listed...).Without(l.LostOffsets())) > 0
}

// Rescan schedules a scrub of a log that may have lost more than it knows. Unlike Verify, it confirms no bad sector.
func (s *Store) Rescan(l *Log) { s.scrubber.requestLog(l) }
