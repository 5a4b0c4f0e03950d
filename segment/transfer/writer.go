package transfer

import (
	"errors"
	"fmt"
	"path"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

const (
	// generation is the generation of every frame in a copy. The previous log is discarded.
	generation = 1
	// markBytes is the distance between write marks, which limits the loss from a corrupt header.
	markBytes = 64 << 10
)

// Writer is a copy being written: segments and a state file, in the same form as a local log. Its
// methods block.
type Writer struct {
	// Files is nil for a dry run, which checks the pieces and stores nothing.
	Files core.FS
	Dir   string
	// Header is the next segment's header, except for its base.
	Header       format.FileHeader
	SegmentBytes int64
	// Before is the number of a segment that may be kept after the next piece, or 0. The piece goes into
	// a segment with the preceding number if possible, even if that then exceeds SegmentBytes.
	Before core.SegmentNumber

	Next     Point // the next expected entry; zero before the first piece
	Segments []Segment
	Gaps     []Gap

	emptied bool          // the directory has no files of an earlier copy
	writing int           // position in Segments of the last one that is not kept
	index   *format.Index // of that segment
	pending []byte        // its next write
	marked  int           // position of the last mark in pending
}

// Segment is a file of a copy.
type Segment struct {
	Header format.FileHeader
	End    format.SealedPoint
	Kept   bool // see Writer.Keep
	cut    bool
}

// Gap is a range [Start, Next) that the source lost to corruption.
type Gap struct{ Start, Next Point }

// Write appends the frames of a piece and syncs them. After an error, the copy is unusable.
func (d *Writer) Write(p *Piece) error {
	if p.First.Index != 0 {
		d.Next, d.Segments, d.Gaps, d.index, d.emptied = p.First, nil, nil, nil, false
	}
	if !d.emptied && d.Files != nil {
		d.emptied = true
		if err := errors.Join(d.Files.RemoveAll(d.Dir), d.Files.MakeDir(d.Dir)); err != nil {
			return err
		}
	}
	for b := p.Frames; len(b) > 0; {
		h, payload, err := format.ParseFrame(b)
		if err == nil {
			err = d.add(&h, payload, p.Compacted, p.AfterLoss && len(b) == len(p.Frames))
		}
		if err != nil {
			return err
		}
		b = b[format.FrameHeaderBytes+len(payload):]
	}
	return d.flush()
}

func (d *Writer) last() *Segment { return &d.Segments[len(d.Segments)-1] }

func (d *Writer) add(h *format.FrameHeader, payload []byte, compacted, afterLoss bool) error {
	if compacted && h.Bytes == 0 && h.BaseOffset < d.Next.Offset && h.Next() >= d.Next.Offset {
		// Since the last piece, compaction at the source has merged this frame with frames that
		// were already received. Keep only the offsets that are new.
		h.BaseOffset, h.Span = d.Next.Offset, uint32(h.Next()-d.Next.Offset)
	}
	if d.Next.Index == 0 || h.Partition != d.Header.Partition || !format.FrameIndexed(h.Kind) ||
		h.Index < d.Next.Index || h.BaseOffset < max(d.Next.Offset, 0) {
		return fmt.Errorf("%w: received a %s entry (partition %d, index %d, offset %d), but expected %+v", ErrPiece,
			h.Kind, h.Partition, h.Index, h.BaseOffset, d.Next)
	}
	gap := !d.Next.follows(h, compacted && !afterLoss)
	if gap { // put it between segments, so the scrubber also finds it after a restart
		d.Gaps = append(d.Gaps, Gap{d.Next, Point{h.Index, h.BaseOffset}})
		d.Next = Point{h.Index, h.BaseOffset}
	}
	number, bytesMax := d.Header.Segment, d.SegmentBytes
	renumber := false
	if n := d.Before - 1; d.Before > 1 && !compacted {
		if len(d.Segments) > 0 && d.last().Header.Segment == n {
			bytesMax *= 2
		} else if renumber = d.Fits(n); renumber {
			number = n
		}
	}
	if gap || renumber || len(d.Segments) == 0 || d.last().Kept || compacted != (d.last().Header.ReplacesNext != 0) ||
		d.last().End.Position+int64(len(d.pending)+len(payload)) > bytesMax ||
		d.index.Markers.Aborted.Len()+format.CountAborted(h.Kind, payload) > format.SegmentRangesMax {
		if err := d.roll(number); err != nil {
			return err
		}
	}
	g := d.last()
	if len(d.pending) == 0 || len(d.pending)-d.marked >= markBytes {
		d.marked = len(d.pending)
		d.pending = append(d.pending, format.ZeroBlock[:format.FrameHeaderBytes]...)
		mark := format.WriteMark{Partition: h.Partition, Durable: d.Next.Index - 1,
			Next: h.BaseOffset, Term: h.Term, Generation: generation, Salt: g.Header.Salt,
			Position: g.End.Position + int64(d.marked)}
		mark.Put(d.pending[d.marked:])
	}
	h.Generation = generation
	d.index.AddFrame(h, g.End.Position+int64(len(d.pending)), payload)
	d.pending = h.Append(d.pending, payload)
	d.Next = Point{h.Index + 1, h.Next()}
	if g.End.Index, g.End.NextOffset = h.Index, h.Next(); compacted {
		g.Header.ReplacesNext = d.Next.Index
	}
	return nil
}

// roll ends the last segment, and begins the next.
func (d *Writer) roll(number core.SegmentNumber) error {
	if err := d.flush(); err != nil {
		return err
	}
	if d.index != nil && d.Files != nil {
		g := &d.Segments[d.writing]
		if err := format.SaveIndex(d.Files, g.Header.Stem(d.Dir)+format.IndexExtension, &g.Header, d.index); err != nil {
			return err
		}
	}
	h := d.Header
	h.Segment, h.BaseIndex, h.BaseOffset = number, d.Next.Index, d.Next.Offset
	d.writing = len(d.Segments)
	d.Segments = append(d.Segments, Segment{Header: h,
		End: format.SealedPoint{Segment: number, Position: format.FileHeaderBytes}})
	d.Header.Segment = max(d.Header.Segment, number+1)
	d.Header.Salt++
	d.index = format.NewIndex(d.Next.Offset, d.Next.Index)
	return nil
}

// flush writes the pending data and the header, which records the range of a compacted segment.
func (d *Writer) flush() error {
	if len(d.pending) == 0 {
		return nil
	}
	if d.Files == nil {
		d.last().End.Position += format.AlignUp(int64(len(d.pending)))
		d.pending = d.pending[:0]
		return nil
	}
	g, open := d.last(), d.Files.Open
	if g.End.Position == format.FileHeaderBytes {
		open = d.Files.Create
	}
	f, err := open(g.Header.Stem(d.Dir) + format.LogExtension)
	if err != nil {
		return err
	}
	n := int64(len(d.pending))
	headerErr := g.Header.Write(f)
	_, err = f.WriteAt(append(d.pending, format.ZeroBlock[:format.AlignUp(n)-n]...), g.End.Position)
	g.End.Position += format.AlignUp(n)
	d.pending = d.pending[:0]
	return errors.Join(headerErr, err, f.Sync(), f.Close())
}

// Finish writes the state as of the last frame, and makes the directory and its entries durable.
func (d *Writer) Finish(s *format.State) error {
	if len(d.Segments) == 0 || d.last().Kept || d.Next != (Point{s.Index + 1, s.NextOffset}) {
		return fmt.Errorf("%w: received a state at index %d, offset %d, but expected %+v", ErrPiece, s.Index,
			s.NextOffset, d.Next)
	}
	if d.Files == nil {
		return nil
	}
	g := d.last()
	w := format.StateWrite{Files: d.Files, TempPath: format.StateTempPath(g.Header.Stem(d.Dir)), Segment: g.Header,
		State: *s}
	w.State.Generation, w.State.Segment, w.State.Position = generation, g.End.Segment,
		g.End.Position
	w.Run()
	return errors.Join(w.Err, d.writeKept(), d.Files.SyncDir(path.Dir(d.Dir)), d.Files.SyncDir("."))
}
