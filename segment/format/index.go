package format

import (
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
)

// IndexEntry is one entry of a sparse index: a frame and its position.
type IndexEntry struct {
	Offset   core.Offset // the frame's base offset
	Index    core.Index
	Position int64 // of the frame in the segment's file
	// MaxTimestamp is the greatest record timestamp in the segment before this frame. It never
	// decreases from entry to entry, although timestamps may.
	MaxTimestamp int64
	Term         core.Term
}

// TimestampNone is the value of MaxTimestamp when there are no records yet.
const TimestampNone int64 = math.MinInt64

// Index is the in-memory sparse index of one segment. It is a cache: it can be derived entirely
// from the segment, and is rebuilt if it does not match.
//
// Invariants: in Entries, Position and Index strictly increase, and Offset and MaxTimestamp never
// decrease. The first entry is the segment's first frame.
type Index struct {
	Entries []IndexEntry

	// End is the position after the last frame added. NextOffset and LastIndex come from that
	// frame.
	End        int64
	NextOffset core.Offset
	LastIndex  core.Index

	// MaxTimestamp is the greatest timestamp in the segment, or TimestampNone if it has no records.
	// MaxTimestampOffset is the base offset of the first frame with that timestamp, or -1 if
	// truncation made it unknown.
	MaxTimestamp       int64
	MaxTimestampOffset core.Offset

	// AppendTimeLast is the newest frame's wall clock time, for retention by age. 0 means unknown.
	AppendTimeLast int64

	// StateFrameBytes is the space used by transaction markers and by state frames, such as consumer
	// progress. Retention by size counts only records, so it excludes this space. The padding before
	// each such frame is included, because every write is padded to the disk block size.
	StateFrameBytes int64

	Markers Markers

	LastEntry int64 // position of the last entry
	Framed    int64 // end of the last frame that has a log index; 0 if there is none
}

const (
	// indexEntriesMin is the initial capacity of an index.
	indexEntriesMin = 16
	// indexEntriesSteep is the capacity up to which a full index grows fourfold. Beyond it, the
	// index doubles. The built-in append grows too slowly here: evenly loaded partitions all
	// outgrow their indexes at the same time, and each would reallocate every few requests.
	indexEntriesSteep = 1024
)

// indexGrowth returns how much capacity to add to an index of n entries.
func indexGrowth(n int) int {
	if n < indexEntriesSteep {
		return max(3*n, indexEntriesMin)
	}
	return n
}

// NewIndex makes the empty index of a new segment.
func NewIndex(base core.Offset, index core.Index) *Index {
	x := &Index{}
	x.Reset(base, index)
	return x
}

// Reset empties the index for another segment and keeps its memory.
func (x *Index) Reset(base core.Offset, index core.Index) {
	*x = Index{Entries: x.Entries[:0], End: FileHeaderBytes, NextOffset: base,
		MaxTimestamp: TimestampNone}
	if index > 0 {
		x.LastIndex = index - 1
	}
}

// Add updates the index for a frame at the given file position. maxTimestamp is the greatest
// timestamp of the frame's records, or TimestampNone if it has none. Frames that are not log
// entries, such as write marks, only advance End. Frames must be added in order of position.
func (x *Index) Add(h *FrameHeader, position int64, maxTimestamp int64) {
	core.Assert(position >= x.End, "frames are indexed in the order of their positions")
	x.End = position + FrameHeaderBytes + int64(h.Bytes)
	if !FrameIndexed(h.Kind) {
		return
	}
	if len(x.Entries) == 0 || x.End-x.LastEntry >= core.IndexIntervalBytes {
		if n := len(x.Entries); n == cap(x.Entries) {
			x.Entries = slices.Grow(x.Entries, indexGrowth(n))
		}
		x.Entries = append(x.Entries, IndexEntry{
			Offset: h.BaseOffset, Index: h.Index, Position: position, MaxTimestamp: x.MaxTimestamp,
			Term: h.Term,
		})
		x.LastEntry = position
	}
	if h.Kind == FrameState || h.Kind == FrameMarker || h.Kind == FrameManifest {
		before := x.Framed
		if before == 0 {
			before = position
		}
		x.StateFrameBytes += x.End - before
	}
	x.Framed = x.End
	x.NextOffset, x.LastIndex = h.Next(), h.Index
	x.AppendTimeLast = max(x.AppendTimeLast, h.AppendTime)
	if maxTimestamp > x.MaxTimestamp {
		x.MaxTimestamp, x.MaxTimestampOffset = maxTimestamp, h.BaseOffset
	}
}

// AddFrame is like Add, but takes the greatest timestamp and any marker from the frame's payload.
func (x *Index) AddFrame(h *FrameHeader, position int64, payload []byte) {
	maxTimestamp := TimestampNone
	switch h.Kind {
	case FrameData:
		maxTimestamp = PayloadMaxTimestamp(payload)
	case FrameMarker:
		x.Markers.Add(h, payload)
	}
	x.Add(h, position, maxTimestamp)
}

// NoteGap records a loss if log entries are missing before the frame that is added next. It does not
// apply to frames from a compacted segment, which has such gaps anyway.
func (x *Index) NoteGap(h *FrameHeader) {
	if h.Index > x.LastIndex+1 && FrameIndexed(h.Kind) {
		x.Markers.NoteLoss(h.BaseOffset)
	}
}

// AddScanned adds the frame that a scanner has just found.
func (x *Index) AddScanned(s *Scanner) {
	if n := len(s.Holes); s.Header.ReplacesNext == 0 || n > 0 && s.Holes[n-1].End >= x.Framed {
		x.NoteGap(&s.Frame)
	}
	x.AddFrame(&s.Frame, s.Position, s.Payload)
}

// Find returns the entry from which to scan for the frame that contains offset: the last entry at
// or below it. It returns false if offset precedes the segment.
func (x *Index) Find(offset core.Offset) (IndexEntry, bool) {
	// Several entries can have the same offset, because a frame without records takes up no
	// offsets. Take the last such entry, which may be the data frame itself.
	i := sort.Search(len(x.Entries), func(i int) bool { return x.Entries[i].Offset > offset })
	if i == 0 {
		return IndexEntry{}, false
	}
	return x.Entries[i-1], true
}

// FindAbove returns the first entry above an offset. The frame with that offset ends before it.
func (x *Index) FindAbove(offset core.Offset) (IndexEntry, bool) {
	i := sort.Search(len(x.Entries), func(i int) bool { return x.Entries[i].Offset > offset })
	if i == len(x.Entries) {
		return IndexEntry{}, false
	}
	return x.Entries[i], true
}

// FindIndex returns the last entry at or below a frame's index.
func (x *Index) FindIndex(index core.Index) (IndexEntry, bool) {
	i := sort.Search(len(x.Entries), func(i int) bool { return x.Entries[i].Index > index })
	if i == 0 {
		return IndexEntry{}, false
	}
	return x.Entries[i-1], true
}

// FindTime returns the entry from which to scan for the first record with a timestamp of at least
// t. It returns false if the segment has no such record.
func (x *Index) FindTime(t int64) (IndexEntry, bool) {
	if len(x.Entries) == 0 || x.MaxTimestamp < t || x.MaxTimestamp == TimestampNone {
		return IndexEntry{}, false
	}
	// An entry's MaxTimestamp covers the records before that entry. The first matching record
	// therefore comes before the first entry whose MaxTimestamp reaches t, so start one entry
	// earlier.
	i := sort.Search(len(x.Entries), func(i int) bool { return x.Entries[i].MaxTimestamp >= t })
	return x.Entries[max(i-1, 0)], true
}

// ErrIndexStale reports an index that does not match its segment.
var ErrIndexStale = errors.New("index: does not match its segment")

// RebuildIndex builds the index of an open scanner's segment from its frames. It skips holes and
// indexes the frames after them.
func RebuildIndex(s *Scanner, x *Index) error {
	x.Reset(s.Header.BaseOffset, s.Header.BaseIndex)
	return s.Scan(func(*FrameHeader, []byte) error {
		x.AddScanned(s)
		return nil
	})
}

// Prepend adds the index of a segment's first part to the front of x, which covers the rest.
func (x *Index) Prepend(before *Index) {
	for i := range x.Entries {
		x.Entries[i].MaxTimestamp = max(x.Entries[i].MaxTimestamp, before.MaxTimestamp)
	}
	if before.MaxTimestamp >= x.MaxTimestamp {
		x.MaxTimestamp, x.MaxTimestampOffset = before.MaxTimestamp, before.MaxTimestampOffset
	}
	x.AppendTimeLast = max(x.AppendTimeLast, before.AppendTimeLast)
	x.StateFrameBytes += before.StateFrameBytes
	if len(x.Entries) > 0 && x.Entries[0].Index > before.LastIndex+1 {
		before.Markers.NoteLoss(x.Entries[0].Offset)
	}
	before.Markers.extend(&x.Markers)
	x.Markers = before.Markers
	x.Entries = append(before.Entries, x.Entries...)
	if len(x.Entries) > 0 && x.LastEntry == 0 {
		x.LastEntry = before.LastEntry
	}
}

// IndexFileBytesMax limits the size of an index file. It is more than enough for a 64 GiB segment
// with one entry per 64 KiB.
const IndexFileBytesMax = 64 << 20
