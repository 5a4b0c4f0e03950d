package format

import (
	"encoding/binary"

	"github.com/pulsemq/pulsemq/core"
)

// SegmentRangesMax limits the aborted ranges in one segment, and with them the size of its index.
const SegmentRangesMax = 65_536

// Markers summarizes the transaction markers of a segment. The zero value describes a segment
// without any.
type Markers struct {
	// Stable is the stable offset after the last marker. Every transactional batch below it has its
	// marker in this segment or an earlier one.
	Stable core.Offset
	// Aborted has the ranges that the markers abort. A range may begin in an earlier segment.
	Aborted RangeSet
	// Unknown is not empty if the segment has lost log entries, one of which may have been a marker.
	// A transactional batch in these offsets may then be aborted although no range says so.
	Unknown OffsetRange
}

// OffsetRange is the offsets [First, Next).
type OffsetRange struct{ First, Next core.Offset }

// Overlaps reports whether the range has an offset in [first, next).
func (r OffsetRange) Overlaps(first, next core.Offset) bool {
	return max(r.First, first) < min(r.Next, next)
}

// Add adds the marker with the given header and payload. A malformed marker counts as lost.
func (m *Markers) Add(h *FrameHeader, payload []byte) {
	stable, ranges, err := ParseMarkerOutcome(payload)
	if err != nil {
		m.NoteLoss(h.BaseOffset)
		return
	}
	m.Stable = max(m.Stable, stable)
	m.addRanges(ranges)
}

func (m *Markers) addRanges(b []byte) {
	for ; len(b) > 0; b = b[AbortedRangeBytes:] {
		m.Aborted.Add(ParseAbortedRange(b))
	}
}

// NoteLoss records that log entries are missing after the last marker, and that the log continues
// at an offset. A lost marker can only have ended batches between the stable offset and that one.
func (m *Markers) NoteLoss(next core.Offset) { m.noteUnknown(OffsetRange{0, next}) }

func (m *Markers) noteUnknown(r OffsetRange) {
	switch r.First = max(r.First, m.Stable); {
	case r.First >= r.Next:
	case m.Unknown == OffsetRange{}:
		m.Unknown = r
	default:
		m.Unknown.Next = max(m.Unknown.Next, r.Next)
	}
}

// ForgetLoss clears Unknown if there are no markers. It is for partitions that no transaction has
// used, whose index files must stay readable by earlier releases.
func (m *Markers) ForgetLoss() {
	if m.Stable == 0 && m.Aborted.Len() == 0 {
		m.Unknown = OffsetRange{}
	}
}

// extend adds the markers of the next part of the segment.
func (m *Markers) extend(after *Markers) {
	m.noteUnknown(after.Unknown)
	m.Stable = max(m.Stable, after.Stable)
	m.Aborted.Add(after.Aborted.Ranges()...)
}

// Empty reports whether there is nothing to store.
func (m *Markers) Empty() bool {
	return m.Stable == 0 && m.Aborted.Len() == 0 && m.Unknown == OffsetRange{}
}

// markersHeadBytes is the size of the encoding without its ranges.
const markersHeadBytes = 24

// append appends the last part of an index file's body, or nothing if m is empty.
func (m *Markers) append(b []byte) []byte {
	if m.Empty() {
		return b
	}
	b = binary.BigEndian.AppendUint64(b, uint64(m.Stable))
	b = binary.BigEndian.AppendUint64(b, uint64(m.Unknown.First))
	b = binary.BigEndian.AppendUint64(b, uint64(m.Unknown.Next))
	for _, r := range m.Aborted.Ranges() {
		b = r.Append(b)
	}
	return b
}

// parse loads the output of append, and reports whether it is well formed.
func (m *Markers) parse(b []byte) bool {
	if len(b) == 0 {
		return true
	}
	if len(b) < markersHeadBytes || (len(b)-markersHeadBytes)%AbortedRangeBytes != 0 {
		return false
	}
	m.Stable = core.Offset(binary.BigEndian.Uint64(b))
	m.Unknown = OffsetRange{core.Offset(binary.BigEndian.Uint64(b[8:])),
		core.Offset(binary.BigEndian.Uint64(b[16:]))}
	m.addRanges(b[markersHeadBytes:])
	return !m.Empty()
}
