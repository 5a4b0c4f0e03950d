package compact

import (
	"fmt"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Output is a segment written by a compaction pass. It is durable, but it has a temporary file name
// until Swap makes it part of the log. Recovery deletes files with such names.
type Output struct {
	Header   format.FileHeader
	Dir      string
	End      format.SealedPoint
	Index    *format.Index
	Replaces []Segment
}

// Path returns the path that the output's file has after Swap.
func (o *Output) Path() string { return o.Header.Stem(o.Dir) + format.LogExtension }

// IndexPath returns the path of the output's index file.
func (o *Output) IndexPath() string { return o.Header.Stem(o.Dir) + format.IndexExtension }

// Swap durably makes the output part of the log. It blocks, so the engine runs it on a worker. The
// replaced segments are removed afterward. Their removal need not be durable, because
// SupersededSegments finds them again.
func (o *Output) Swap(files core.FS) error {
	return format.RenameDurably(files, o.Path()+format.TempSuffix, o.Path())
}

func (o *Output) discard(files core.FS) {
	_ = files.Remove(o.Path() + format.TempSuffix)
	_ = files.Remove(o.IndexPath())
}

const (
	// writeBytes is about how much an output writes at a time.
	writeBytes = 1 << 20
	// markBytes is the distance between write marks within one write. A reader can resume at the
	// next mark, so a corrupt frame header does not lose the rest of the write.
	markBytes = 16 << 10
)

// outputWriter lays out one output.
//
// Invariant: buf is empty, or begins with room for a write mark.
type outputWriter struct {
	file    core.File
	header  *format.FileHeader
	durable core.Index // for write marks: the last index of the inputs, all durable
	at      int64      // file position of buf
	buf     []byte
	marked  int // position of the last mark in buf

	lastMarker core.Index // of the inputs; 0 if they have none

	empty    format.FrameHeader // merged run of frames with no records left
	hasEmpty bool
}

// rewrite merges a group of segments into one output.
func (c *Pass) rewrite(group []Segment, position core.SegmentNumber,
	clean func() format.CleanPoints) (err error) {
	first, last := &group[0], &group[len(group)-1]
	o := &Output{Dir: c.Dir, Header: first.Header, Replaces: group}
	o.Header.Segment = c.NumberNext + position
	o.Header.Salt = mixSalt(c.Salt, uint64(o.Header.Segment))
	o.Header.ReplacesNext = last.End.Index + 1
	o.Header.Bounds = c.outputBounds(group)
	c.Outputs = append(c.Outputs, o)
	o.discard(c.Files)
	f, err := c.Files.Create(o.Path() + format.TempSuffix)
	if err != nil {
		return fmt.Errorf("compaction: %w", err)
	}
	defer func() {
		if e := f.Close(); err == nil && e != nil {
			err = fmt.Errorf("compaction: %w", e)
		}
	}()
	w := &outputWriter{file: f, header: &o.Header, durable: last.End.Index,
		at: format.FileHeaderBytes, lastMarker: c.lastMarker(group...)}
	for i := range group {
		if err := c.walk(&group[i], func(h *format.FrameHeader,
			payload []byte) error {
			return c.copyFrame(w, h, payload)
		}); err != nil {
			return err
		}
	}
	if err := w.finish(clean()); err != nil {
		return fmt.Errorf("compaction: cannot write %s: %w", o.Path(), err)
	}
	c.Stats.BytesWritten += w.at - format.FileHeaderBytes
	return c.verify(f, o, w.at, last.End)
}

// mixSalt derives a file's salt from a random seed and the file's number, using splitmix64.
func mixSalt(seed, n uint64) uint64 {
	x := seed + n*0x9e3779b97f4a7c15
	x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9
	x = (x ^ (x >> 27)) * 0x94d049bb133111eb
	return x ^ x>>31
}

// obsolete reports whether a frame only changes state that the .state files contain, as an offset
// commit does. The lastMarker argument is the index of the output's last transaction marker.
func (c *Pass) obsolete(h *format.FrameHeader, payload []byte, lastMarker core.Index) bool {
	if h.Kind == format.FrameMarker {
		return h.Index != lastMarker && !c.needsMarker(payload)
	}
	return h.Kind == format.FrameState || h.Kind == format.FrameControl || h.Kind == format.FrameManifest
}

func (c *Pass) copyFrame(w *outputWriter, h *format.FrameHeader, payload []byte) error {
	if !c.TrimOnly && (c.obsolete(h, payload, w.lastMarker) || h.Kind == format.FrameData && h.Span == 0) {
		if h.Index+1 < w.header.ReplacesNext {
			return nil
		}
		// An output must end at the same index as the segments that it replaces. This is their last
		// frame, so keep it as an empty frame instead of dropping it.
		last := *h
		last.Kind = format.FrameData
		return w.mergeEmpty(&last)
	}
	if h.Kind != format.FrameData {
		return w.writeFrame(h, payload)
	}
	filtered, err := c.filterPayload(payload)
	if err != nil {
		return err
	}
	if len(filtered) == 0 {
		return w.mergeEmpty(h)
	}
	head := *h
	if !c.TrimOnly {
		head.Flags &^= format.FrameTransactional
	}
	head.Bytes, head.PayloadCRC = uint32(len(filtered)), proto.CRC(filtered)
	return w.writeFrame(&head, filtered)
}

// mergeEmpty merges a frame without records into the pending empty frame, or starts a new one.
func (w *outputWriter) mergeEmpty(h *format.FrameHeader) error {
	if e := &w.empty; w.hasEmpty && e.Term == h.Term && e.Generation == h.Generation &&
		e.Next() == h.BaseOffset &&
		uint64(e.Span)+uint64(h.Span) <= math.MaxUint32 {
		e.Index, e.Span, e.AppendTime = h.Index, e.Span+h.Span, max(e.AppendTime, h.AppendTime)
		return nil
	}
	if err := w.flushEmpty(); err != nil {
		return err
	}
	w.empty, w.hasEmpty = *h, true
	w.empty.Flags, w.empty.Bytes, w.empty.PayloadCRC = 0, 0, proto.CRC(nil)
	return nil
}

// flushEmpty writes the merged empty frame, if there is one.
func (w *outputWriter) flushEmpty() error {
	if !w.hasEmpty {
		return nil
	}
	w.hasEmpty = false
	return w.put(&w.empty, nil)
}

func (w *outputWriter) writeFrame(h *format.FrameHeader, payload []byte) error {
	if err := w.flushEmpty(); err != nil {
		return err
	}
	return w.put(h, payload)
}

func (w *outputWriter) put(h *format.FrameHeader, payload []byte) error {
	if len(w.buf) == 0 || len(w.buf)-w.marked >= markBytes {
		w.marked = len(w.buf)
		w.buf = append(w.buf, format.ZeroBlock[:format.FrameHeaderBytes]...)
		mark := format.WriteMark{Partition: w.header.Partition, Durable: w.durable,
			Next: h.BaseOffset, Term: h.Term,
			Generation: h.Generation, Salt: w.header.Salt, Position: w.at + int64(w.marked)}
		mark.Put(w.buf[w.marked:])
	}
	w.buf = h.Append(w.buf, payload)
	if len(w.buf) >= writeBytes {
		return w.flush()
	}
	return nil
}

func (w *outputWriter) flush() error {
	if len(w.buf) == 0 {
		return nil
	}
	w.buf = append(w.buf, format.ZeroBlock[:format.AlignUp(int64(len(w.buf)))-int64(len(w.buf))]...)
	if _, err := w.file.WriteAt(w.buf, w.at); err != nil {
		return err
	}
	w.at += int64(len(w.buf))
	w.buf = w.buf[:0]
	return nil
}

// finish makes the output durable. It writes the header last, because the header records when the
// compaction happened, and that time must not be earlier than the writing of the data.
func (w *outputWriter) finish(clean format.CleanPoints) error {
	if err := w.flushEmpty(); err != nil {
		return err
	}
	if err := w.flush(); err != nil {
		return err
	}
	w.header.Clean = clean
	if err := w.header.Write(w.file); err != nil {
		return err
	}
	return w.file.Sync()
}

// verify reads an output back to verify that it is intact and covers exactly the range it replaces.
// It also builds the output's index.
func (c *Pass) verify(f core.File, o *Output, size int64,
	end format.SealedPoint) error {
	if err := c.scanner.Open(f, size, &o.Header); err != nil {
		return fmt.Errorf("compaction: cannot read back %s: %w", o.Path(), err)
	}
	o.Index = format.NewIndex(o.Header.BaseOffset, o.Header.BaseIndex)
	if err := format.RebuildIndex(&c.scanner, o.Index); err != nil {
		return fmt.Errorf("compaction: cannot read back %s: %w", o.Path(), err)
	}
	if len(c.scanner.Holes) > 0 || c.scanner.Torn || o.Index.LastIndex != end.Index ||
		o.Index.NextOffset != end.NextOffset {
		return fmt.Errorf("compaction: %s failed verification: it ends at index %d, offset %d (%d gaps found); expected it to end at index %d, offset %d",
			o.Path(), o.Index.LastIndex, o.Index.NextOffset, len(c.scanner.Holes), end.Index,
			end.NextOffset)
	}
	o.End = format.SealedPoint{Segment: o.Header.Segment, Position: size, Index: end.Index,
		NextOffset: end.NextOffset}
	if err := format.SaveIndex(c.Files, o.IndexPath(), &o.Header, o.Index); err != nil {
		return fmt.Errorf("compaction: %w", err)
	}
	return nil
}
