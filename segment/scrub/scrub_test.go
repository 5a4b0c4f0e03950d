package scrub

import (
	"bytes"
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

// scrubAll scrubs a whole segment, one range at a time.
func scrubAll(t *testing.T, w *formattest.SegmentWriter, b []byte,
	stretch int64) (holes []format.Hole, runs int,
	err error) {
	t.Helper()
	files := formattest.NewDir()
	files.Put("s.log", b)
	end := format.SealedPoint{Segment: 4, Position: int64(len(w.Bytes)) - 2*core.DiskAlignment,
		Index: w.Index, NextOffset: w.Next}
	from := format.SealedPoint{}
	for {
		runs++
		reported := false
		j := &Job{Files: files, Path: "s.log", Header: w.Header, From: from, End: end,
			BytesMax: stretch, OnDone: func(*Job) { reported = true }}
		j.Run()
		j.Done()
		holes = append(holes, j.Holes...)
		if !reported || j.BytesRead < 0 || runs > 100 {
			t.Fatalf("run %d: %+v", runs, j)
		}
		if j.Finished {
			return holes, runs, j.Err
		}
		if j.Next.Position <= from.Position {
			t.Fatal("the scrub does not get on")
		}
		from = j.Next
	}
}

func TestScrubInStretches(t *testing.T) {
	w := formattest.SmallSegment(t)
	if holes, runs, err := scrubAll(t, w, w.Bytes, 1<<30); len(holes) != 0 || runs != 1 ||
		err != nil {
		t.Fatal(holes, runs, err)
	}
	if holes, runs, err := scrubAll(t, w, w.Bytes, 1); len(holes) != 0 || runs < 5 || err != nil {
		t.Fatal(holes, runs, err)
	}
	// A flip anywhere in the sealed part is found for any range size, and bytes after the sealed
	// end are ignored.
	for at := format.FileHeaderBytes; at < len(w.Bytes)-2*core.DiskAlignment; at += 41 {
		b := append([]byte(nil), w.Bytes...)
		b[at] ^= 8
		for _, stretch := range []int64{1, 5000, 1 << 30} {
			holes, _, err := scrubAll(t, w, b, stretch)
			if err != nil || len(holes) != 1 || int64(at) < holes[0].Start ||
				int64(at) >= holes[0].End {
				t.Fatalf("flip at %d, stretches of %d: %v %v", at, stretch, holes, err)
			}
		}
	}
	b := append([]byte(nil), w.Bytes...)
	b[len(b)-9] = 1
	if holes, _, err := scrubAll(t, w, b, 1<<30); len(holes) != 0 || err != nil {
		t.Fatal(holes, err)
	}
}

func TestScrubMissingEnd(t *testing.T) {
	w := formattest.SmallSegment(t)
	third := w.Positions[7].Position
	for name, b := range map[string][]byte{
		"cut off": w.Bytes[:third],
		"zeros": append(append([]byte(nil), w.Bytes[:third]...),
			make([]byte, len(w.Bytes)-int(third))...),
	} {
		holes, _, err := scrubAll(t, w, b, 1)
		if err != nil || len(holes) != 1 || holes[0].IndexFirst != 55 ||
			holes[0].IndexNext != w.Index+1 || holes[0].OffsetNext != w.Next {
			t.Fatalf("%s: %v %v", name, holes, err)
		}
	}
}

func TestScrubForeignFile(t *testing.T) {
	w := formattest.SmallSegment(t)
	b := append([]byte(nil), w.Bytes...)
	other := w.Header
	other.Partition++
	other.Put(b)
	if _, _, err := scrubAll(t, w, b, 1<<30); !errors.Is(err, format.ErrFileForeign) {
		t.Fatal(err)
	}
}

func TestScrubBudget(t *testing.T) {
	b := Budget{BytesPerSecond: 1000, RangeBytes: 500}
	now, read := int64(1), int64(0)
	for range 100 { // ten seconds
		if n := b.Take(now); n > 0 {
			read += n + 7 // a range ends on a frame boundary
			b.Spend(n + 7)
		}
		now += 1e8
	}
	if read < 9000 || read > 10_600 {
		t.Fatalf("read %d bytes in ten seconds at 1000 a second", read)
	}
	now += 3600e9 // an idle hour earns only one second of budget
	if b.Take(now) != 500 {
		t.Fatal("nothing after an hour")
	}
	b.Spend(500)
	b.Spend(500)
	if b.Take(now) != 0 {
		t.Fatal("an hour was saved up")
	}
}

// The frame is intact, but its batch was already corrupt when written. The producer's checksum
// detects this.
func TestScrubChecksBatches(t *testing.T) {
	w := formattest.SmallSegment(t)
	var s format.Scanner
	if err := s.Open(bytes.NewReader(w.Bytes), int64(len(w.Bytes)), nil); err != nil {
		t.Fatal(err)
	}
	_ = s.Scan(func(h *format.FrameHeader, _ []byte) error {
		if h.Kind == format.FrameData {
			return format.ErrStopScan
		}
		return nil
	})
	if holes := appendBadBatches(nil, &s); len(holes) != 0 {
		t.Fatalf("%v", holes)
	}
	b := proto.Batch(s.Payload)
	b[proto.BatchHeaderBytes+3] ^= 1
	holes := appendBadBatches(nil, &s)
	if len(holes) != 1 || holes[0].OffsetFirst != s.Frame.BaseOffset ||
		holes[0].OffsetNext != s.Frame.Next() {
		t.Fatalf("%v", holes)
	}
	var bad *proto.BatchError
	if !errors.As(holes[0].Cause, &bad) {
		t.Fatal(holes[0].Cause)
	}
}

// After a torn write, recovery truncates the segment at a block boundary, which can be inside a frame.
func TestScrubIgnoresADiscardedFrame(t *testing.T) {
	const header, end = format.FrameHeaderBytes, format.FileHeaderBytes + core.DiskAlignment
	for _, kept := range []int{1, 4, header - 1, header, 1000} {
		w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(4, 100, 50))
		w.Write(49, func() {
			w.Frame(format.FrameState, 0, make([]byte, core.DiskAlignment-2*header-kept))
			w.Frame(format.FrameState, 0, make([]byte, 2*core.DiskAlignment))
		})
		check := func(name string, last core.Index, b []byte, want int) {
			t.Helper()
			w.Index = last
			for _, stretch := range []int64{1, 1 << 30} {
				if holes, _, err := scrubAll(t, w, b, stretch); err != nil || len(holes) != want {
					t.Errorf("%s, %d bytes kept: got %v and error %v, want %d holes", name, kept, holes, err, want)
				}
			}
		}
		flipped := func(at int) []byte {
			b := bytes.Clone(w.Bytes[:end])
			b[at] ^= 8
			return b
		}
		check("discarded frame", 50, w.Bytes[:end], 0)
		check("truncated entry of the log", 51, w.Bytes[:end], 1)
		check("corrupt last entry", 50, flipped(end-kept-1), 1)
		check("garbage instead of a frame", 50, flipped(end-kept), 1)
	}
}

func store(files core.FS, name string, content []byte) error {
	f, err := files.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(content, 0)
	return errors.Join(err, f.Close())
}

func TestFailedReadsAreHolesOnlyIfTheyLastOutsideOfAnOutage(t *testing.T) {
	w := formattest.SmallSegment(t)
	block := w.Positions[7].Position &^ (core.DiskAlignment - 1)
	for name, c := range map[string]struct {
		fault mem.Fault
		holes int
		err   error
	}{
		"three reads of a block": {fault: mem.Fault{Start: block, End: block + 1, Count: 3}},
		"a bad sector":           {fault: mem.Fault{Start: block, End: block + 1, Count: -1}, holes: 1},
		"an unreadable file":     {fault: mem.Fault{Path: "s.log", Count: -1}, holes: 1},
		"an outage":              {fault: mem.Fault{Count: -1}, err: format.ErrUnreadable},
	} {
		files := mem.New()
		err := errors.Join(files.MakeDir(format.MetaDir), store(files, format.IdentityPath, []byte("identity")), store(files, "s.log", w.Bytes))
		if err != nil {
			t.Fatal(err)
		}
		c.fault.Kind = core.DiskRead
		files.Inject(&c.fault)
		j := &Job{Files: files, Path: "s.log", Header: w.Header, BytesMax: 1 << 30,
			End: format.SealedPoint{Segment: 4, Position: int64(len(w.Bytes)) - 2*core.DiskAlignment, Index: w.Index, NextOffset: w.Next}}
		if j.Run(); c.fault.Hits() == 0 || len(j.Holes) != c.holes || !errors.Is(j.Err, c.err) {
			t.Errorf("%s: %d failed reads give the holes %v and the error %v, want %d and %v",
				name, c.fault.Hits(), j.Holes, j.Err, c.holes, c.err)
		}
	}
}
