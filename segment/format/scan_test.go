package format_test

import (
	"bytes"
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

func TestScanWalksEveryFrame(t *testing.T) {
	w := formattest.SmallSegment(t)
	got := formattest.ScanBytes(t, w.Bytes, &w.Header)
	if got.Err != nil || got.Torn || len(got.Holes) != 0 {
		t.Fatalf("a clean segment: %+v", got)
	}
	if err := formattest.SamePositions(got.Frames, w.Positions); err != nil {
		t.Fatal(err)
	}
	if want := int64(len(w.Bytes)) - 2*core.DiskAlignment; got.End != want {
		t.Fatalf("end %d, want %d", got.End, want)
	}
}

func TestScanFromSealedPoint(t *testing.T) {
	w := formattest.SmallSegment(t)
	third := len(w.Positions) - 2 // the mark of the third write
	from := format.SealedPoint{Segment: 4, Position: w.Positions[third].Position, Index: 54,
		NextOffset: 106}
	got := formattest.ScanAll(t, &format.Scanner{}, bytes.NewReader(w.Bytes), int64(len(w.Bytes)),
		&w.Header,
		&from)
	if err := formattest.SamePositions(got.Frames, w.Positions[third:]); err != nil || got.Err != nil ||
		len(got.Holes) != 0 {
		t.Fatal(err, got.Err, got.Holes)
	}
}

func TestScanRejectsForeignFiles(t *testing.T) {
	w := formattest.SmallSegment(t)
	for name, change := range map[string]func(*format.FileHeader){
		"incarnation": func(h *format.FileHeader) { h.DirectoryID[3]++ },
		"topic":       func(h *format.FileHeader) { h.Topic[0]++ },
		"partition":   func(h *format.FileHeader) { h.Partition++ },
		"number":      func(h *format.FileHeader) { h.Number++ },
		"segment":     func(h *format.FileHeader) { h.Segment++ },
	} {
		want := w.Header
		change(&want)
		if got := formattest.ScanBytes(t, w.Bytes, &want); !errors.Is(got.Err,
			format.ErrFileForeign) ||
			len(got.Frames) != 0 {
			t.Errorf("%s: %v", name, got.Err)
		}
	}
	h := w.Header
	h.Kind = format.FileState
	h.Put(w.Bytes)
	if got := formattest.ScanBytes(t, w.Bytes, nil); !errors.Is(got.Err, format.ErrFileForeign) {
		t.Errorf("kind: %v", got.Err)
	}
}

// TestScanEveryFlippedByte flips each byte of a segment, one at a time. The flip
// is always reported, only whole original frames come back, and frames of other
// writes are not lost.
func TestScanEveryFlippedByte(t *testing.T) {
	w := formattest.SmallSegment(t)
	end := int64(len(w.Bytes)) - 2*core.DiskAlignment
	s := &format.Scanner{}
	for at := range w.Bytes {
		if at%5 != 0 && at > 2*format.FileHeaderBytes+400 && at%core.DiskAlignment > 400 &&
			testing.Short() {
			continue
		}
		w.Bytes[at] ^= 0x40
		got := formattest.ScanAll(t, s, bytes.NewReader(w.Bytes), int64(len(w.Bytes)), &w.Header,
			nil)
		w.Bytes[at] ^= 0x40
		if at < format.FileHeaderBytes {
			if got.Err == nil {
				t.Fatalf("byte %d of the file header flipped: not seen", at)
			}
			continue
		}
		if got.Err != nil {
			t.Fatalf("byte %d: %v", at, got.Err)
		}
		if len(got.Holes) == 0 && !got.Torn {
			t.Fatalf("byte %d flipped: not seen", at)
		}
		hole := got.Tail
		if len(got.Holes) > 0 {
			hole = got.Holes[0]
		}
		if int64(at) < hole.Start || int64(at) >= hole.End {
			t.Fatalf("byte %d flipped, reported %v", at, hole)
		}
		seen := map[int64]bool{}
		for _, f := range got.Frames {
			seen[f.Position] = true
		}
		for _, p := range w.Positions {
			inside := p.Position >= hole.Start && p.Position < hole.End
			if seen[p.Position] == inside {
				t.Fatalf("byte %d flipped, hole %v: frame at %d seen: %v", at, hole, p.Position,
					seen[p.Position])
			}
			if inside && format.FrameIndexed(p.Header.Kind) && int64(at) < end &&
				len(got.Holes) > 0 &&
				(p.Header.Index < hole.IndexFirst || p.Header.Index >= hole.IndexNext ||
					p.Header.BaseOffset < hole.OffsetFirst || p.Header.Next() > hole.OffsetNext) {
				t.Fatalf("byte %d flipped, hole %v does not name frame %d", at, hole,
					p.Header.Index)
			}
		}
	}
}

// Truncates the file after each byte. The scan must return exactly the frames that end before the
// truncation.
func TestScanEveryTruncation(t *testing.T) {
	w := formattest.SmallSegment(t)
	s := &format.Scanner{}
	for size := range w.Bytes {
		got := formattest.ScanAll(t, s, bytes.NewReader(w.Bytes[:size]), int64(size), &w.Header,
			nil)
		if size < format.FileHeaderBytes {
			if !errors.Is(got.Err, format.ErrFileHeader) {
				t.Fatalf("%d bytes: %v", size, got.Err)
			}
			continue
		}
		whole := 0
		for _, p := range w.Positions {
			if p.Position+format.FrameHeaderBytes+int64(p.Header.Bytes) <= int64(size) {
				whole++
			}
		}
		if err := formattest.SamePositions(got.Frames, w.Positions[:whole]); err != nil ||
			got.Err != nil ||
			len(got.Holes) != 0 {
			t.Fatalf("%d bytes: %v %v %v", size, err, got.Err, got.Holes)
		}
		if whole < len(w.Positions) {
			start := w.Positions[whole].Position
			if want := int64(size) > start; got.Torn != want {
				t.Fatalf("%d bytes: torn %v, want %v: %v", size, got.Torn, want, got.Tail)
			}
		}
	}
}

func TestScanFindsWritesAfterAMissingOne(t *testing.T) {
	w := formattest.SmallSegment(t)
	second := w.Positions[4].Position
	third := w.Positions[7].Position
	clear(w.Bytes[second:third])
	got := formattest.ScanBytes(t, w.Bytes, &w.Header)
	want := format.Hole{Start: second, End: third, Cause: format.ErrWriteMissing, IndexFirst: 53,
		IndexNext: 55, OffsetFirst: 103, OffsetNext: 105}
	if len(got.Holes) != 1 || got.Holes[0] != want {
		t.Fatalf("holes %v, want %v", got.Holes, want)
	}
	if got.Torn || len(got.Frames) != 6 {
		t.Fatalf("torn %v, %d frames", got.Torn, len(got.Frames))
	}
}

// A bad frame header loses only the frames up to the next write mark.
func TestScanFindsMarksInsideAWrite(t *testing.T) {
	w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(4, 0, 1))
	w.Write(0, func() {
		for range 40 {
			w.Records(formattest.Record(1, "k", string(make([]byte, 3000))))
			w.Mark(0)
		}
	})
	for i, p := range w.Positions {
		if p.Header.Kind != format.FrameData {
			continue
		}
		w.Bytes[p.Position+30] ^= 1
		got := formattest.ScanBytes(t, w.Bytes, &w.Header)
		w.Bytes[p.Position+30] ^= 1
		if len(got.Frames) != len(w.Positions)-1 || got.Err != nil {
			t.Fatalf("frame %d: %d of %d frames left: %v %v", i, len(got.Frames), len(w.Positions),
				got.Holes, got.Tail)
		}
		if i < len(w.Positions)-2 && (len(got.Holes) != 1 ||
			got.Holes[0].IndexFirst != p.Header.Index ||
			got.Holes[0].IndexNext != p.Header.Index+1) {
			t.Fatalf("frame %d: %v", i, got.Holes)
		}
	}
}

func TestScanStopsAtUnknownKind(t *testing.T) {
	w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(4, 0, 1))
	w.Write(0, func() {
		w.Records(formattest.Record(1, "k", "v"))
		w.Frame(19, 0, []byte("sealed with a key of the future"))
		w.Records(formattest.Record(2, "k", "v"))
	})
	got := formattest.ScanBytes(t, w.Bytes, &w.Header)
	if !errors.Is(got.Err, format.ErrFrameUnknown) || len(got.Frames) != 2 {
		t.Fatalf("%v after %d frames", got.Err, len(got.Frames))
	}
	if text := got.Err.Error(); !bytes.Contains([]byte(text), []byte("kind 19")) ||
		!bytes.Contains([]byte(text), []byte("index 2")) {
		t.Fatalf("the error does not name the frame: %s", text)
	}
}

// Stores a block-aligned copy of a segment inside a record and corrupts the enclosing frame. The
// scan must not mistake the embedded frames for the log's own.
func TestScanIsNotFooledByStoredSegments(t *testing.T) {
	header := formattest.SegmentHeader(4, 0, 1)
	inner := formattest.NewSegmentWriter(t, header) // same partition, same salt even
	inner.Write(900, func() {
		inner.Frame(format.FrameGeneration, 0, nil)
		inner.Records(formattest.Record(1, "forged", "forged"))
	})
	w := formattest.NewSegmentWriter(t, header)
	// The record's value begins somewhere in the second block. Place the embedded segment so that
	// it starts at a block boundary.
	w.Write(0, func() {
		value := bytes.Repeat([]byte{7}, 3*core.DiskAlignment)
		w.Records(proto.Record{Timestamp: 1, Value: value})
		payload := w.Bytes[w.Positions[len(w.Positions)-1].Position+format.FrameHeaderBytes:]
		// position 8192 of the file
		shift := 2*core.DiskAlignment - (format.FileHeaderBytes + 2*format.FrameHeaderBytes)
		copy(payload[shift:], inner.Bytes[format.FileHeaderBytes:])
	})
	w.Bytes[format.FileHeaderBytes+format.FrameHeaderBytes+9] ^= 1 // the outer frame's header
	got := formattest.ScanBytes(t, w.Bytes, &header)
	if len(got.Frames) != 1 || got.Frames[0].Header.Kind != format.FrameWriteMark || !got.Torn {
		t.Fatalf("%d frames, torn %v: %+v", len(got.Frames), got.Torn, got.Frames)
	}
}

// The scan rejects a frame that belongs to another partition, even if its position, index, offset
// and checksums are all valid. The frame may be in a separate write or share one with the log's own
// frames.
func TestScanRejectsFramesOfAnotherPartition(t *testing.T) {
	for _, whole := range []bool{true, false} {
		header := formattest.SegmentHeader(4, 0, 1)
		w := formattest.NewSegmentWriter(t, header)
		w.Write(0, func() { w.Records(formattest.Record(1, "k", "own")) })
		own := len(w.Positions)
		w.Header.Partition = header.Partition + 1
		foreign := len(w.Bytes)
		if whole {
			w.Write(0, func() { w.Records(formattest.Record(2, "k", "foreign")) })
		} else {
			// instead of the padding
			w.Bytes = w.Bytes[:w.Positions[own-1].Position+format.FrameHeaderBytes+int64(len(w.Positions[own-1].Payload))]
			foreign = len(w.Bytes)
			w.Records(formattest.Record(2, "k", "foreign"))
			w.Pad()
		}
		got := formattest.ScanBytes(t, w.Bytes, &header)
		if err := formattest.SamePositions(got.Frames, w.Positions[:own]); err != nil {
			t.Errorf("in a write of its own %v: %v", whole, err)
		}
		if !got.Torn || !errors.Is(got.Tail.Cause, format.ErrFrameForeign) ||
			got.End > format.AlignUp(int64(foreign)) {
			t.Errorf("in a write of its own %v: torn %v, %v, the end is %d", whole, got.Torn,
				got.Tail, got.End)
		}
	}
}

// failing is a file of which some blocks give an error.
type failing struct {
	b   []byte
	bad map[int64]bool // block positions
}

func (f failing) ReadAt(b []byte, at int64) (int, error) {
	for block := at &^ (core.DiskAlignment -
		1); block < at+int64(len(b)); block += core.DiskAlignment {
		if f.bad[block] {
			return copy(b[:max(block-at, 0)], f.b[at:]), syscall.EIO
		}
	}
	n := copy(b, f.b[at:])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

func TestScanReadErrorAffectsOnlyItsRange(t *testing.T) {
	w := formattest.SmallSegment(t)
	bad := w.Positions[4].Position
	got := formattest.ScanAll(t, &format.Scanner{}, failing{w.Bytes, map[int64]bool{bad: true}},
		int64(len(w.Bytes)), &w.Header, nil)
	if len(got.Holes) != 1 || !errors.Is(got.Holes[0].Cause, format.ErrUnreadable) ||
		!errors.Is(got.Holes[0].Cause, syscall.EIO) {
		t.Fatalf("holes %v", got.Holes)
	}
	if h := got.Holes[0]; h.IndexFirst != 53 || h.IndexNext != 55 || got.Torn {
		t.Fatalf("hole %v, torn %v", h, got.Torn)
	}
	// An unreadable block in the tail must not be treated as zeros: it may hold the last acked
	// records.
	bad = w.Positions[7].Position
	got = formattest.ScanAll(t, &format.Scanner{}, failing{w.Bytes, map[int64]bool{bad: true}},
		int64(len(w.Bytes)), &w.Header, nil)
	if !got.Torn || !errors.Is(got.Tail.Cause, format.ErrUnreadable) {
		t.Fatalf("torn %v, tail %v", got.Torn, got.Tail)
	}
}

// A read error in the middle of a frame is not reported as a checksum mismatch, since the next read
// may succeed.
func TestScanReadErrorInsideAFrame(t *testing.T) {
	w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(1, 0, 1))
	for range 3 {
		w.Write(0, func() {
			w.Records(proto.Record{Timestamp: 1,
				Value: bytes.Repeat([]byte("x"), 5*core.DiskAlignment)})
		})
	}
	frame := w.Positions[len(w.Positions)-3].Position
	for block := format.AlignUp(frame +
		1); block < frame+5*core.DiskAlignment; block += core.DiskAlignment {
		got := formattest.ScanAll(t, &format.Scanner{},
			failing{w.Bytes, map[int64]bool{block: true}},
			int64(len(w.Bytes)), &w.Header, nil)
		if len(got.Holes) != 1 || got.Holes[0].Start != frame ||
			!errors.Is(got.Holes[0].Cause, format.ErrUnreadable) {
			t.Fatalf("a block at %d of the frame at %d was not given: %v", block, frame, got.Holes)
		}
	}
}

func TestScanFramesLargerThanTheWindow(t *testing.T) {
	w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(1, 0, 1))
	for range 3 {
		w.Write(0, func() {
			w.Records(proto.Record{Timestamp: 1,
				Value: bytes.Repeat([]byte("x"), core.BatchBytesMax-200)})
			w.Records(formattest.Record(2, "k", "v"))
		})
	}
	got := formattest.ScanBytes(t, w.Bytes, &w.Header)
	if err := formattest.SamePositions(got.Frames, w.Positions); err != nil || got.Err != nil ||
		got.Torn {
		t.Fatal(err, got.Err, got.Tail)
	}
}

func FuzzScanner(f *testing.F) {
	w := formattest.NewSegmentWriter(f, formattest.SegmentHeader(4, 0, 1))
	w.Write(0, func() {
		w.Records(formattest.Record(1, "k", "v"))
		w.Frame(format.FrameNoop, 0, nil)
	})
	w.Write(2, func() { w.Records(formattest.Record(2, "k", "w")) })
	end := w.Positions[len(w.Positions)-1]
	f.Add(w.Bytes[format.FileHeaderBytes : end.Position+format.FrameHeaderBytes+int64(end.Header.Bytes)])
	f.Add(w.Bytes[format.FileHeaderBytes : format.FileHeaderBytes+70])
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, body []byte) {
		b := append(bytes.Clone(w.Bytes[:format.FileHeaderBytes]), body...)
		s := &format.Scanner{}
		if err := s.Open(bytes.NewReader(b), int64(len(b)), nil); err != nil {
			t.Fatal(err)
		}
		last := int64(0)
		_ = s.Scan(func(*format.FrameHeader, []byte) error {
			if s.Position <= last || s.Position+format.FrameHeaderBytes+int64(s.Frame.Bytes) > int64(len(b)) {
				t.Fatalf("frame at %d after %d, %d bytes", s.Position, last, len(b))
			}
			last = s.Position
			if _, _, err := format.ParseFrame(b[s.Position:]); err != nil {
				t.Fatal(err)
			}
			return nil
		})
		for _, h := range s.Holes {
			if h.End <= h.Start || h.IndexNext < h.IndexFirst || h.OffsetNext < h.OffsetFirst {
				t.Fatalf("hole %v", h)
			}
		}
		// An incomplete header must also be rejected without a panic.
		_ = s.Open(bytes.NewReader(body), int64(len(body)), nil)
		_ = s.Scan(func(*format.FrameHeader, []byte) error {
			return nil
		})
	})
}
