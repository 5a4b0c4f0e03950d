package format_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"reflect"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
	"pgregory.net/rapid"
)

// drawFrames adds random frames to an index and returns them for comparison by linear search.
type indexedFrame struct {
	header    format.FrameHeader
	position  int64
	timestamp int64
}

func drawFrames(t *rapid.T, x *format.Index) []indexedFrame {
	base := core.Offset(rapid.IntRange(0, 1000).Draw(t, "base"))
	x.Reset(base, 10)
	position, next, index := int64(format.FileHeaderBytes), base, core.Index(10)
	var frames []indexedFrame
	for i, n := 0, rapid.IntRange(0, 60).Draw(t, "frames"); i < n; i++ {
		h := format.FrameHeader{Kind: format.FrameData, Index: index, Term: core.Term(1 + i/10),
			BaseOffset: next, AppendTime: int64(i),
			Span:  uint32(rapid.IntRange(1, 50).Draw(t, "span")),
			Bytes: uint32(rapid.IntRange(100, 60_000).Draw(t, "bytes"))}
		timestamp := int64(rapid.IntRange(0, 30).Draw(t, "timestamp"))
		switch rapid.IntRange(0, 9).Draw(t, "kind") {
		case 0:
			h.Kind, h.Span, timestamp = format.FrameNoop, 0, format.TimestampNone
		case 1, 2:
			h.Kind, h.Span, timestamp = format.FrameState, 0, format.TimestampNone
		}
		if i > 0 && rapid.IntRange(0, 4).Draw(t, "write") == 0 {
			// The frame begins a write, so a block-aligned write mark precedes it.
			position = format.AlignUp(position)
			x.Add(&format.FrameHeader{Kind: format.FrameWriteMark}, position, format.TimestampNone)
			position += format.FrameHeaderBytes
		}
		frames = append(frames, indexedFrame{h, position, timestamp})
		x.Add(&h, position, timestamp)
		position += format.FrameHeaderBytes + int64(h.Bytes)
		next, index = h.Next(), index+1
	}
	return frames
}

func TestIndexAgainstLinearScan(t *testing.T) {
	x := format.NewIndex(0, 1)
	rapid.Check(t, func(t *rapid.T) {
		frames := drawFrames(t, x)
		for i := range x.Entries {
			if i > 0 && x.Entries[i].Position-x.Entries[i-1].Position > core.IndexIntervalBytes+format.FrameHeaderBytes+60_000 {
				t.Fatalf("entries %d bytes apart", x.Entries[i].Position-x.Entries[i-1].Position)
			}
		}
		offset := core.Offset(rapid.IntRange(0, 5000).Draw(t, "offset"))
		e, ok := x.Find(offset)
		for _, f := range frames {
			if offset >= f.header.BaseOffset && offset < f.header.Next() {
				if !ok || e.Position > f.position ||
					f.position-e.Position > core.IndexIntervalBytes+format.FrameHeaderBytes {
					t.Fatalf("offset %d stands at %d, the index says %v %v", offset, f.position, e,
						ok)
				}
			}
		}
		// A lookup by time must not miss a record: the entry that it returns is at or before the
		// first record with that timestamp or a later one.
		at := int64(rapid.IntRange(0, 35).Draw(t, "time"))
		e, ok = x.FindTime(at)
		first := int64(-1)
		for _, f := range frames {
			if f.timestamp >= at {
				first = f.position
				break
			}
		}
		if ok != (first >= 0) {
			t.Fatalf("time %d: index says %v, first is at %d", at, ok, first)
		}
		if ok && (e.Position > first ||
			first-e.Position > 2*core.IndexIntervalBytes+format.FrameHeaderBytes) {
			t.Fatalf("time %d first at %d, the index says %d", at, first, e.Position)
		}
		for _, f := range frames {
			if e, ok := x.FindIndex(f.header.Index); !ok || e.Index > f.header.Index {
				t.Fatalf("index %d: %v %v", f.header.Index, e, ok)
			}
		}
		// MaxTimestampOffset must point to the earliest frame with the greatest timestamp.
		most, where := format.TimestampNone, core.Offset(0)
		for _, f := range frames {
			if f.timestamp > most {
				most, where = f.timestamp, f.header.BaseOffset
			}
		}
		if x.MaxTimestamp != most || x.MaxTimestampOffset != where {
			t.Fatalf("max timestamp %d at %d, want %d at %d", x.MaxTimestamp, x.MaxTimestampOffset,
				most, where)
		}
		// StateFrameBytes counts each state frame and the padding between it and the previous frame.
		// The segment's first frame has no previous frame, so it counts without padding.
		stateFrames := int64(0)
		for i, f := range frames {
			if f.header.Kind == format.FrameState {
				from := f.position
				if i > 0 {
					from = frames[i-1].position + format.FrameHeaderBytes +
						int64(frames[i-1].header.Bytes)
				}
				stateFrames += f.position + format.FrameHeaderBytes + int64(f.header.Bytes) - from
			}
		}
		if x.StateFrameBytes != stateFrames {
			t.Fatalf("%d bytes of cursors, want %d", x.StateFrameBytes, stateFrames)
		}
		// The index file round-trips.
		header := formattest.SegmentHeader(4, 0, 10)
		_, back, err := format.ParseIndexFile(format.AppendIndexFile(nil, &header, x))
		if err != nil || len(back.Entries) != len(x.Entries) || back.End != x.End ||
			back.LastEntry != x.LastEntry || back.StateFrameBytes != stateFrames {
			t.Fatalf("%v: %+v", err, back)
		}
	})
}

func TestIndexAddAllocatesNothing(t *testing.T) {
	x := format.NewIndex(0, 1)
	x.Entries = make([]format.IndexEntry, 0, 4096)
	h := format.FrameHeader{Kind: format.FrameData, Span: 1, Bytes: 70_000}
	position := int64(format.FileHeaderBytes)
	if n := testing.AllocsPerRun(1000, func() {
		x.Add(&h, position, position)
		position += format.FrameHeaderBytes + int64(h.Bytes)
		x.Find(core.Offset(position))
		x.FindTime(position / 2)
	}); n != 0 {
		t.Fatalf("%v allocations", n)
	}
}

// indexedDir is a partition directory with one sealed segment and its index.
func indexedDir(t testing.TB) (files *formattest.Dir, w *formattest.SegmentWriter,
	stem string,
	sealed format.SealedPoint) {
	w = formattest.SmallSegment(t)
	files = formattest.NewDir()
	stem = "topics/x/3/" + format.SegmentName(w.Header.BaseOffset, w.Header.Segment)
	files.Put(stem+format.LogExtension, w.Bytes)
	sealed = format.SealedPoint{Segment: 4, Position: int64(len(w.Bytes)) - 2*core.DiskAlignment,
		Index: w.Index, NextOffset: w.Next}
	return files, w, stem, sealed
}

func TestOpenIndexRebuildsAndReuses(t *testing.T) {
	files, w, stem, sealed := indexedDir(t)
	s := &format.Scanner{}
	built, rebuilt, err := format.OpenIndex(files, stem, &w.Header, sealed, false, s)
	if err != nil || !rebuilt {
		t.Fatal(rebuilt, err)
	}
	if built.MaxTimestamp != 1300 || built.MaxTimestampOffset != 105 ||
		built.NextOffset != w.Next || built.LastIndex != w.Index {
		t.Fatalf("%+v", built)
	}
	reads := files.Reads
	again, rebuilt, err := format.OpenIndex(files, stem, &w.Header, sealed, false, s)
	if err != nil || rebuilt || !reflect.DeepEqual(built, again) {
		t.Fatalf("%v %v\n%+v\n%+v", rebuilt, err, built, again)
	}
	if files.Reads != reads+1 {
		t.Fatalf("%d reads for a good index", files.Reads-reads)
	}
}

// Opening a flipped or truncated index file always yields the same index.
func TestOpenIndexEveryFlipAndTruncation(t *testing.T) {
	files, w, stem, sealed := indexedDir(t)
	s := &format.Scanner{}
	want, _, _ := format.OpenIndex(files, stem, &w.Header, sealed, false, s)
	good := bytes.Clone(files.Get(t, stem+format.IndexExtension))
	check := func(what string, at int, b []byte) {
		files.Put(stem+format.IndexExtension, b)
		if _, err := format.LoadIndex(files, stem+format.IndexExtension, &w.Header,
			sealed); err == nil {
			t.Fatalf("%s at %d was not seen", what, at)
		}
		if at%97 == 0 { // the rebuild itself is the same each time
			got, rebuilt, err := format.OpenIndex(files, stem, &w.Header, sealed, false, s)
			if err != nil || !rebuilt || !reflect.DeepEqual(got, want) {
				t.Fatal(what, at, err)
			}
		}
	}
	for at := range good {
		b := bytes.Clone(good)
		b[at] ^= 2
		check("flip", at, b)
		check("truncation", at, good[:at])
	}
	check("surplus", 0, append(bytes.Clone(good), 0))
}

func TestOpenIndexStale(t *testing.T) {
	files, w, stem, sealed := indexedDir(t)
	s := &format.Scanner{}
	if _, _, err := format.OpenIndex(files, stem, &w.Header, sealed, false, s); err != nil {
		t.Fatal(err)
	}
	short := sealed
	short.Position, short.Index, short.NextOffset = w.Positions[7].Position, 54, 105
	if _, err := format.LoadIndex(files, stem+format.IndexExtension, &w.Header,
		short); !errors.Is(err, format.ErrIndexStale) {
		t.Fatal(err)
	}
	other := w.Header
	other.Salt++
	if _, err := format.LoadIndex(files, stem+format.IndexExtension, &other,
		sealed); !errors.Is(err, format.ErrIndexStale) {
		t.Fatal(err)
	}
	other = w.Header
	other.Partition++
	if _, err := format.LoadIndex(files, stem+format.IndexExtension, &other,
		sealed); !errors.Is(err, format.ErrFileForeign) {
		t.Fatal(err)
	}
}

// FuzzIndexFile wraps an arbitrary body in a valid header and checksum, so that it reaches the
// decoder.
func FuzzIndexFile(f *testing.F) {
	h := formattest.SegmentHeader(1, 5, 1)
	whole := func(body []byte) []byte {
		b := make([]byte, format.FileHeaderBytes)
		h := h
		h.Kind = format.FileIndex
		h.Put(b)
		b = append(b, body...)
		return binary.BigEndian.AppendUint32(b, proto.CRC(b))
	}
	body := func(b []byte) []byte { return b[format.FileHeaderBytes : len(b)-4] }
	x := format.NewIndex(5, 1)
	f.Add(body(format.AppendIndexFile(nil, &h, x)))
	x.Add(&format.FrameHeader{Kind: format.FrameData, Index: 1, BaseOffset: 5, Span: 3, Bytes: 100},
		format.FileHeaderBytes, 77)
	f.Add(body(format.AppendIndexFile(nil, &h, x)))
	x.Markers.Add(&format.FrameHeader{}, testMarkers[0].Append(nil))
	x.Markers.NoteLoss(200)
	f.Add(body(format.AppendIndexFile(nil, &h, x)))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _, _ = format.ParseIndexFile(b)
		b = whole(b)
		h, x, err := format.ParseIndexFile(b)
		if err == nil && !bytes.Equal(format.AppendIndexFile(nil, &h, x), b) {
			t.Fatal("decodes to something else")
		}
	})
}
