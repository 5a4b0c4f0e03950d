package format

import (
	"encoding/binary"
	"errors"

	"github.com/pulsemq/pulsemq/core"
)

// Marker is the payload of a FrameMarker. It ends intents, which are a transaction's work in the
// partition, with the same outcome:
//
//	version u8 (1) | commit u8 | stable i64 | gap start i64 | intents u32 | ranges u32
//	intents (see core.IntentID) | ranges, one per run: producer ID i64 | first i64 | next i64
type Marker struct {
	Commit bool
	// Stable is the first offset of the oldest run that is still open after this marker, or the log
	// end offset if there is none. Every transactional batch below it is decided.
	Stable core.Offset
	// GapStart is where the offsets without committed records that end at Stable begin. It equals
	// Stable if there is no such gap.
	GapStart core.Offset
	Intents  []core.IntentID
	// Aborted has a range for each run that the marker aborts.
	Aborted []AbortedRange
	// Committed takes the place of Aborted in a commit marker. A replay that lacks some entries finds
	// the runs by these offsets, because a run's ID depends on its first batch.
	Committed []AbortedRange
}

// Runs returns the ranges of the runs that the marker ends.
func (m *Marker) Runs() []AbortedRange { return *m.runs() }

// AddRun adds a run that the marker ends.
func (m *Marker) AddRun(r AbortedRange) { *m.runs() = append(*m.runs(), r) }

func (m *Marker) runs() *[]AbortedRange {
	if m.Commit {
		return &m.Committed
	}
	return &m.Aborted
}

// AbortedRange says that a producer's batches in the offsets [First, Next) are aborted.
type AbortedRange struct {
	Producer    core.ProducerID
	First, Next core.Offset
}

const (
	markerVersion     = 1
	markerHeaderBytes = 26

	// AbortedRangeBytes is the size of an encoded AbortedRange.
	AbortedRangeBytes = 24
)

// ErrMarker reports a marker that this build cannot read.
var ErrMarker = errors.New("transaction marker: malformed, or of an unknown version")

// Append appends the encoding of the range.
func (r AbortedRange) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(r.Producer))
	b = binary.BigEndian.AppendUint64(b, uint64(r.First))
	return binary.BigEndian.AppendUint64(b, uint64(r.Next))
}

// ParseAbortedRange decodes the first AbortedRangeBytes of b.
func ParseAbortedRange(b []byte) AbortedRange {
	return AbortedRange{core.ProducerID(binary.BigEndian.Uint64(b)),
		core.Offset(binary.BigEndian.Uint64(b[8:])), core.Offset(binary.BigEndian.Uint64(b[16:]))}
}

// Append appends the encoding of the marker.
func (m *Marker) Append(b []byte) []byte {
	var commit byte
	if m.Commit {
		commit = 1
	}
	b = binary.BigEndian.AppendUint64(append(b, markerVersion, commit), uint64(m.Stable))
	b = binary.BigEndian.AppendUint64(b, uint64(m.GapStart))
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Intents)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Runs())))
	for _, id := range m.Intents {
		b = id.Append(b)
	}
	for _, r := range m.Runs() {
		b = r.Append(b)
	}
	return b
}

// ParseMarkerOutcome returns the parts of a marker that storage needs: Stable, and a view of the
// encoded ranges that it aborts.
func ParseMarkerOutcome(b []byte) (stable core.Offset, aborted []byte, err error) {
	if stable, aborted, err = parseMarker(b); err == nil && b[1] == 1 {
		aborted = nil
	}
	return stable, aborted, err
}

func parseMarker(b []byte) (stable core.Offset, runs []byte, err error) {
	if len(b) < markerHeaderBytes || b[0] != markerVersion || b[1] > 1 {
		return 0, nil, ErrMarker
	}
	intents, ranges := int64(binary.BigEndian.Uint32(b[18:])), int64(binary.BigEndian.Uint32(b[22:]))
	if int64(len(b)) != markerHeaderBytes+intents*core.IntentIDBytes+ranges*AbortedRangeBytes {
		return 0, nil, ErrMarker
	}
	return core.Offset(binary.BigEndian.Uint64(b[2:])), b[markerHeaderBytes+intents*core.IntentIDBytes:], nil
}

// CountAborted returns the number of ranges that a frame aborts.
func CountAborted(kind FrameKind, payload []byte) int {
	if kind != FrameMarker {
		return 0
	}
	_, aborted, _ := ParseMarkerOutcome(payload)
	return len(aborted) / AbortedRangeBytes
}

// Parse decodes a frame's payload into m, and reuses m's slices.
func (m *Marker) Parse(b []byte) error {
	stable, runs, err := parseMarker(b)
	if err != nil {
		return err
	}
	*m = Marker{Commit: b[1] == 1, Stable: stable,
		GapStart: core.Offset(binary.BigEndian.Uint64(b[10:])), Intents: m.Intents[:0],
		Aborted: m.Aborted[:0], Committed: m.Committed[:0]}
	for b = b[markerHeaderBytes:]; len(b) > len(runs); b = b[core.IntentIDBytes:] {
		m.Intents = append(m.Intents, core.ParseIntentID(b))
	}
	for ; len(b) > 0; b = b[AbortedRangeBytes:] {
		m.AddRun(ParseAbortedRange(b))
	}
	return nil
}
