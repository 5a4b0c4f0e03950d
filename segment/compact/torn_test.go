package compact

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

// intactSegment adds a segment with one record.
func (l *keyedLog) intactSegment(r proto.Record) {
	l.segment(func(w *formattest.SegmentWriter) {
		w.Write(w.Index, func() { l.frame(w, proto.CodecNone, -1, []proto.Record{r}) })
	})
}

// tornSegment adds a segment with one record, followed by the start of a discarded frame.
func (l *keyedLog) tornSegment(r proto.Record) {
	l.segment(func(w *formattest.SegmentWriter) {
		w.Write(w.Index, func() {
			l.frame(w, proto.CodecNone, -1, []proto.Record{r})
			w.Frame(format.FrameState, 0, make([]byte, 2*core.DiskAlignment))
		})
		w.Bytes = w.Bytes[:format.FileHeaderBytes+core.DiskAlignment]
		w.Index--
	})
}

// expectSkipped runs a pass that merges no segments, and checks which ones it skips.
func (l *keyedLog) expectSkipped(c *Pass, want ...core.SegmentNumber) *Pass {
	l.t.Helper()
	c.Files, c.Clock, c.Dir, c.NumberNext = l.files, l.clock, formattest.PartitionDir, l.next
	c.Segments, c.SegmentBytes, c.MapBytes = slices.Clone(c.Segments), 1, 1<<20
	l.next += core.SegmentNumber(len(c.Segments))
	if c.Run(); c.Err != nil || !slices.Equal(c.Skipped, want) {
		l.t.Fatalf("skipped segments %v with error %v, want %v", c.Skipped, c.Err, want)
	}
	return c
}

func TestTornSegmentIsRewrittenEvenIfItKeepsEveryRecord(t *testing.T) {
	l := newKeyedLog(t)
	l.tornSegment(formattest.Record(1, "a", "v"))
	l.intactSegment(formattest.Record(1, "b", "v"))
	c := l.expectSkipped(&Pass{Segments: l.segments})
	l.swap(c, 1<<30)
	l.reopen() // fails if a segment is still torn
	if err := l.check(c.CleanNext, 0, true); err != nil {
		t.Fatal(err)
	}
}

func TestTornSegmentIsTrimmed(t *testing.T) {
	l := newKeyedLog(t)
	l.tornSegment(formattest.Record(1, "a", "v"))
	l.swap(l.expectSkipped(&Pass{Segments: l.segments, IndexNext: l.index, TrimOnly: true, LogStart: 1}), 1<<30)
	l.reopen()
	if records, _, err := l.read(); err != nil || len(records) != 0 {
		t.Fatalf("got %d records and error %v, want none", len(records), err)
	}
}

// No pass has applied the segment's tombstone, so dropping it would bring back the old value.
func TestTornSegmentBelowTheCleanPointStaysSkipped(t *testing.T) {
	l := newKeyedLog(t)
	l.intactSegment(formattest.Record(1, "k", "old"))
	l.tornSegment(proto.Record{Timestamp: 1, Key: []byte("k")})
	// Without IndexNext, the pass skips the segment as earlier releases did.
	c := l.expectSkipped(&Pass{Segments: l.segments}, 2)
	l.swap(c, 1<<30)
	l.segments[0] = c.Outputs[0].Segment()
	if clean := CleanNext(l.segments); clean != l.offset {
		t.Fatalf("the clean point is %d, want %d", clean, l.offset)
	}
	for _, c := range []*Pass{
		{Segments: l.segments, IndexNext: l.index},
		{Segments: l.segments[1:], IndexNext: l.index, TrimOnly: true, TrimHistory: CleanPoints(l.segments)},
	} {
		if l.expectSkipped(c, 2); len(c.Outputs) != 0 {
			t.Errorf("TrimOnly %v: got %d outputs, want none", c.TrimOnly, len(c.Outputs))
		}
	}
}

func TestCorruptLastEntryIsNotTreatedAsTorn(t *testing.T) {
	l := newKeyedLog(t)
	l.tornSegment(formattest.Record(1, "k", "old"))
	l.index++ // the entry was durable, so recovery doesn't reuse its index
	l.expectSkipped(&Pass{Segments: l.segments, IndexNext: l.index}, 1)
	l.intactSegment(formattest.Record(1, "k", "new"))
	l.expectSkipped(&Pass{Segments: l.segments, IndexNext: l.index}, 1)
}
