package transfer

import (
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
	BytesMax         int

	Frames []byte
	Last   core.Index    // index of the last frame read
	Holes  []format.Hole // holes found while reading
	// AfterHole is set if a hole with entries at or after From comes before the frames.
	AfterHole bool
	// Err may be set along with frames. It then means that the gap before them may be temporary.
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
	var sc format.Scanner
	sc.OpenAs(f, min(size, r.End), &r.Header)
	if e := r.Entry; e.Position > 0 {
		sc.Seek(format.SealedPoint{Position: e.Position, Index: e.Index - 1, NextOffset: e.Offset})
	}
	sc.IndexLimit = r.IndexLimit
	var next Point
	for r.Last+1 < r.IndexLimit && sc.NextIndexed() {
		h, at := &sc.Frame, len(r.Frames)
		if h.Index < r.From {
			continue
		}
		n := len(sc.Holes)
		afterHole := n > 0 && sc.Holes[n-1].IndexNext == h.Index &&
			max(sc.Holes[n-1].IndexFirst, r.From) < h.Index
		if at > 0 && (afterHole || at+format.FrameHeaderBytes+len(sc.Payload) > r.BytesMax ||
			!next.follows(h, r.Header.ReplacesNext != 0)) {
			break
		}
		r.AfterHole = r.AfterHole || afterHole
		r.Frames = h.Append(r.Frames, sc.Payload)
		r.Last, next = h.Index, Point{h.Index + 1, h.Next()}
	}
	if r.Holes = sc.Holes; sc.Window.Unreadable > 0 {
		return fmt.Errorf("%s: %w: %w", r.Path, format.ErrUnreadable, sc.Window.Err)
	}
	return sc.Err()
}
