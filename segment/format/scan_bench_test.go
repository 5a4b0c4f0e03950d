package format_test

import (
	"bytes"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

// benchSegment has frames of about a kilobyte, a thousand to a write.
func benchSegment(tb testing.TB) *formattest.SegmentWriter {
	w := formattest.NewSegmentWriter(tb, formattest.SegmentHeader(1, 0, 1))
	payload := w.Batch(0, proto.CodecNone, formattest.Record(1, "key", string(make([]byte, 900))))
	for range 16 {
		w.Write(w.Index, func() {
			for range 1000 {
				b := append(proto.Batch(nil), payload...)
				b.SetBaseOffset(int64(w.Next))
				w.Frame(format.FrameData, 1, b)
			}
		})
	}
	return w
}

func BenchmarkScanner(b *testing.B) {
	w := benchSegment(b)
	var s format.Scanner
	b.SetBytes(int64(len(w.Bytes)))
	for b.Loop() {
		if err := s.Open(bytes.NewReader(w.Bytes), int64(len(w.Bytes)), nil); err != nil {
			b.Fatal(err)
		}
		_ = s.Scan(func(*format.FrameHeader, []byte) error {
			return nil
		})
	}
}

func BenchmarkRebuildIndex(b *testing.B) {
	w := benchSegment(b)
	var s format.Scanner
	x := format.NewIndex(0, 1)
	b.SetBytes(int64(len(w.Bytes)))
	for b.Loop() {
		if err := s.Open(bytes.NewReader(w.Bytes), int64(len(w.Bytes)), nil); err != nil {
			b.Fatal(err)
		}
		if err := format.RebuildIndex(&s, x); err != nil {
			b.Fatal(err)
		}
	}
}

// TestScannerAllocatesNothingPerFrame: start-up scans millions of frames.
func TestScannerAllocatesNothingPerFrame(t *testing.T) {
	w := benchSegment(t)
	var s format.Scanner
	r := bytes.NewReader(w.Bytes)
	x := format.NewIndex(0, 1)
	if n := testing.AllocsPerRun(3, func() {
		if err := s.Open(r, int64(len(w.Bytes)), nil); err != nil {
			t.Fatal(err)
		}
		if err := format.RebuildIndex(&s, x); err != nil {
			t.Fatal(err)
		}
	}); n > 20 {
		t.Fatalf("%v allocations for 16,000 frames", n)
	}
}
