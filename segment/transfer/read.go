package transfer

import (
	"errors"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Read reads the frames of a piece from a segment: the first intact frame with an index in [From,
// IndexLimit), and the contiguous frames after it that fit in BytesMax.
type Read struct {
	Files            core.FS
	Path             string
	Header           format.FileHeader
	Entry            format.IndexEntry // where to begin; zero: at the first frame
	End              int64             // end of the written data
	From, IndexLimit core.Index
	OffsetLimit      core.Offset // where the entry at IndexLimit begins, or 0 if that is unknown
	BytesMax         int
	BadSectors       format.BadSectors // any other unreadable block ends the read with an error
	// Careful makes the read bypass the page cache. After corruption, it can resume at the frame positions in
	// Anchors, and so skips no more than a consumer would.
	Careful bool
	Anchors []int64

	Frames []byte
	Last   core.Index    // index of the last frame read
	Holes  []format.Hole // holes found while reading
	// AfterHole is set if a hole with entries at or after From comes before the frames.
	AfterHole bool
	// Err may be set along with frames. The entries after them could then not be read.
	Err error
}

// Run reads; it blocks.
func (r *Read) Run() { r.Err = r.scan() }

func (r *Read) scan() error {
	f, size, err := format.OpenSized(r.Files, r.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	if u, ok := f.(format.Uncacher); ok && r.Careful {
		u.Uncache(r.Entry.Position, int64(r.BytesMax)+format.ScanWindowBytes)
	}
	var sc format.Scanner
	sc.OpenAs(f, min(size, r.End), &r.Header)
	if e := r.Entry; e.Position > 0 {
		sc.Seek(format.SealedPoint{Position: e.Position, Index: e.Index - 1, NextOffset: e.Offset})
	}
	sc.IndexLimit, sc.Skip, sc.Anchors = r.IndexLimit, r.BadSectors, r.Anchors
	var next Point
	err = sc.ScanEntries(func(h *format.FrameHeader, payload []byte) error {
		at := len(r.Frames)
		if h.Index < r.From {
			return nil
		}
		n := len(sc.Holes)
		afterHole := n > 0 && sc.Holes[n-1].IndexNext == h.Index &&
			max(sc.Holes[n-1].IndexFirst, r.From) < h.Index
		if at > 0 && (afterHole || at+format.FrameHeaderBytes+len(payload) > r.BytesMax ||
			!next.follows(h, r.Header.ReplacesNext != 0)) {
			return format.ErrStopScan
		}
		r.AfterHole = r.AfterHole || afterHole
		r.Frames = h.Append(r.Frames, payload)
		r.Last, next = h.Index, Point{h.Index + 1, h.Next()}
		if r.Last+1 >= r.IndexLimit {
			return format.ErrStopScan
		}
		return nil
	})
	r.Holes = sc.Holes
	if h := sc.Tail; err == nil && sc.Torn && len(r.Frames) == 0 { // no entry follows this hole
		h.IndexNext, h.OffsetNext = r.IndexLimit, max(h.OffsetNext, r.OffsetLimit)
		r.Holes = append(r.Holes, h)
	}
	if errors.Is(err, format.ErrUnreadable) {
		return fmt.Errorf("%s: %w", r.Path, err)
	}
	return err
}
