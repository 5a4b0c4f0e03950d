package format_test

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

var writeVectors = flag.Bool("write-vectors", false, "write golden vectors that do not exist yet")

const vectorRowBytes = 32

func encodeVector(b []byte) string {
	var s strings.Builder
	fmt.Fprintf(&s, "size %d\n", len(b))
	for at := 0; at < len(b); at += vectorRowBytes {
		if row := b[at:min(at+vectorRowBytes, len(b))]; !format.AllZero(row) {
			fmt.Fprintf(&s, "%d: %x\n", at, row)
		}
	}
	return s.String()
}

func decodeVector(t *testing.T, text string) []byte {
	t.Helper()
	lines := bufio.NewScanner(strings.NewReader(text))
	var b []byte
	for lines.Scan() {
		if size, ok := strings.CutPrefix(lines.Text(), "size "); ok {
			n, err := strconv.Atoi(size)
			if err != nil {
				t.Fatal(err)
			}
			b = make([]byte, n)
			continue
		}
		at, row, _ := strings.Cut(lines.Text(), ": ")
		n, err := strconv.Atoi(at)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := hex.Decode(b[n:], []byte(row)); err != nil {
			t.Fatal(err)
		}
	}
	return b
}

// vectorSegment is what segment.hex holds.
func vectorSegment(t *testing.T) *formattest.SegmentWriter {
	w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(4, 100, 50))
	w.Write(49, func() {
		null := proto.Record{Timestamp: 1_700_000_000_000, Value: []byte{},
			Headers: []proto.Header{{Key: []byte("h"), Value: nil},
				{Key: []byte("h"), Value: []byte{0xff}}}}
		second := w.Batch(101, proto.CodecNone, formattest.Record(1_700_000_000_005, "k", "v"),
			formattest.Record(1_700_000_000_001, "k", "w"))
		second.SetProducer(7, 1, 20)
		two := append(w.Batch(100, proto.CodecNone, null), second...)
		w.Frame(format.FrameData, 3, two)
		w.Frame(format.FrameNoop, 0, nil)
	})
	w.Term, w.Gen = 2, 3
	w.Write(51, func() {
		w.Frame(format.FrameControl, 0, format.AppendLogStart(nil, 101))
		w.Records(formattest.Record(1_700_000_000_100, "l", "x"))
	})
	w.Bytes = append(w.Bytes, make([]byte, core.DiskAlignment)...)
	return w
}

func vectorCompacted(t *testing.T) *formattest.SegmentWriter {
	h := formattest.SegmentHeader(9, 0, 1)
	h.ReplacesNext = 8
	h.Clean = format.CleanPoints{{Next: 4, Time: 1_700_000_000_000_000_000},
		{Next: 9, Time: 1_700_000_500_000_000_000}}
	w := formattest.NewSegmentWriter(t, h)
	w.Write(7, func() {
		b := w.Batch(0, proto.CodecNone, formattest.Record(1, "a", "1"),
			formattest.Record(2, "b", "2"),
			formattest.Record(3, "c", "3"))
		b.SetProducer(7, 1, 20)
		var f proto.BatchFilter
		thin, _, err := f.Append(nil, b, 1<<20, func(r *proto.Record) bool { return r.Offset == 1 })
		if err != nil {
			t.Fatal(err)
		}
		w.Frame(format.FrameData, 3, thin)
		w.Index += 3
		w.Frame(format.FrameData, 4, nil)
		b = w.Batch(7, proto.CodecNone, formattest.Record(4, "d", "4"),
			formattest.Record(5, "e", "5"))
		b.SetProducer(8, 0, 0)
		none, _, err := f.Append(nil, b, 1<<20, func(*proto.Record) bool { return false })
		if err != nil {
			t.Fatal(err)
		}
		w.Frame(format.FrameData, 2, none)
		w.Frame(format.FrameNoop, 0, nil)
	})
	return w
}

func TestExpiryVectors(t *testing.T) {
	payload := format.AppendControl(nil, format.ControlExpiry, 480)
	if got := hex.EncodeToString(payload); got != "02"+"00000000000001e0" {
		t.Fatalf("got %s", got)
	}
	if start, err := format.ParseLogStart(payload); err != nil || start != 480 || format.ControlKindOf(payload) != format.ControlExpiry {
		t.Fatal(start, err)
	}

	h, state := vectorState()
	before := format.AppendStateFile(nil, &h, &state)
	state.Expired = 7
	b := format.AppendStateFile(nil, &h, &state)
	if got := hex.EncodeToString(b[len(before)-4 : len(b)-4]); got != "0000000000000007" {
		t.Fatalf("got %s", got)
	}
	if _, got, err := format.ParseStateFile(b); err != nil || !reflect.DeepEqual(*got, state) {
		t.Fatal(got, err)
	}
}

func TestKnownTrimVectors(t *testing.T) {
	payload := format.AppendControl(nil, format.ControlTrim, 480)
	if got := hex.EncodeToString(payload); got != "03"+"00000000000001e0" {
		t.Fatalf("got %s", got)
	}
	if start, err := format.ParseLogStart(payload); err != nil || start != 480 {
		t.Fatal(start, err)
	}

	h, state := vectorState()
	before := format.AppendStateFile(nil, &h, &state)
	state.KnownTrim = 7
	b := format.AppendStateFile(nil, &h, &state)
	if got := hex.EncodeToString(b[len(before)-4 : len(b)-4]); got != "0000000000000000"+"0000000000000007" {
		t.Fatalf("got %s", got)
	}
	if _, got, err := format.ParseStateFile(b); err != nil || !reflect.DeepEqual(*got, state) {
		t.Fatal(got, err)
	}
	state.KnownTrim = state.LogStart + 1
	if _, _, err := format.ParseStateFile(format.AppendStateFile(nil, &h, &state)); err == nil {
		t.Error("a trim past the log start was accepted")
	}
}

func TestEvictionVector(t *testing.T) {
	payload := format.AppendControl(nil, format.ControlEviction, 480)
	if got := hex.EncodeToString(payload); got != "04"+"00000000000001e0" {
		t.Fatalf("got %s", got)
	}
	if start, err := format.ParseLogStart(payload); err != nil || start != 480 {
		t.Fatal(start, err)
	}
}

func TestCompactionBoundsVector(t *testing.T) {
	h, b := formattest.SegmentHeader(9, 0, 1), make([]byte, format.FileHeaderBytes)
	h.ReplacesNext, h.Bounds = 8, format.CompactionBounds{Applied: 9, Dropped: 7}
	h.Put(b)
	if got := hex.EncodeToString(b[232:248]); got != "0000000000000009"+"0000000000000007" {
		t.Fatalf("got %s", got)
	}
	if got, err := format.ParseFileHeader(b); err != nil || got != h {
		t.Fatalf("parsed %+v, %v", got, err)
	}
}

func vectorJournal() *formattest.JournalWriter {
	w := formattest.NewJournalWriter(formattest.JournalHeader(3), 40)
	h := format.FrameHeader{Partition: 17, Index: 9, Term: 2, Generation: 1, BaseOffset: 500,
		AppendTime: 1_700_000_000_000_000_000}
	control := h
	control.Kind = format.FrameControl
	w.Frames(39, formattest.FrameBytes(&control, format.AppendLogStart(nil, 480)))
	generation := h
	generation.Kind, generation.Generation, generation.Index = format.FrameGeneration, 2, 10
	w.Frames(40, formattest.FrameBytes(&generation, nil))
	w.Sequence, w.Flags = 50, format.GroupRestart
	checkpoint := format.FrameHeader{Kind: format.FrameCheckpoint,
		AppendTime: 1_700_000_000_000_000_001}
	w.Frames(41, formattest.FrameBytes(&checkpoint,
		format.AppendCheckpoint(nil, &format.Checkpoint{Partition: 17, Term: 2, Vote: 3, Commit: 9,
			Generation: 2, GenerationStart: 10,
			LogStart: 480, Sealed: format.SealedPoint{Segment: 4, Position: 8192, Index: 8,
				NextOffset: 499}, Durable: 9})))
	w.Flags = format.GroupClean
	w.Frames(50, formattest.FrameBytes(&control, format.AppendLogStart(nil, 490)))
	w.Bytes = append(w.Bytes, make([]byte, core.DiskAlignment)...)
	return w
}

// vectorMove is a journal that claims a replicated log, and releases it again.
func vectorMove() *formattest.JournalWriter {
	w := formattest.NewJournalWriter(formattest.JournalHeader(3), 40)
	w.Frames(39, vectorClaim.Frame())
	w.Frames(40, vectorRelease.Frame())
	return w
}

var (
	vectorClaim = format.Checkpoint{Partition: 17, Term: 2, Vote: 3, Flags: format.CheckpointReplicated, Commit: 9,
		Generation: 2, GenerationStart: 7, LogStart: 480,
		Sealed: format.SealedPoint{Segment: 4, Position: 8192, Index: 9, NextOffset: 500}, Durable: 9}
	vectorRelease = format.Checkpoint{Partition: 17, Flags: format.CheckpointReleased}
)

// checkMoveVector decodes the checkpoint in each of the journal's two groups.
func checkMoveVector(t *testing.T, journal []byte) {
	for i, want := range []format.Checkpoint{vectorClaim, vectorRelease} {
		var got []format.Checkpoint
		_, payload, err := format.ParseFrame(journal[format.FileHeaderBytes+i*core.DiskAlignment+format.GroupHeaderBytes:])
		if err == nil {
			err = format.ParseCheckpoints(payload, func(c *format.Checkpoint) { got = append(got, *c) })
		}
		if err != nil || len(got) != 1 || got[0] != want {
			t.Errorf("group %d of the move has %+v and the error %v, want %+v", i, got, err, want)
		}
	}
}

func vectorState() (format.FileHeader, format.State) {
	h := formattest.SegmentHeader(4, 100, 50)
	return h, format.State{Index: 53, Term: 2, Generation: 3, Segment: 4, Position: 12288,
		NextOffset: 104, LogStart: 101,
		Epochs: format.EpochTable{Starts: []format.EpochStart{{Term: 1, Index: 1},
			{Term: 2, Index: 52, Offset: 103}}}, Owner: []byte("the owner's part")}
}

func vectorIndex(t *testing.T) (format.FileHeader, *format.Index) {
	w := vectorSegment(t)
	var s format.Scanner
	if err := s.Open(bytes.NewReader(w.Bytes), int64(len(w.Bytes)), nil); err != nil {
		t.Fatal(err)
	}
	x := format.NewIndex(0, 1)
	if err := format.RebuildIndex(&s, x); err != nil {
		t.Fatal(err)
	}
	return w.Header, x
}

func TestFilesMatchTheGoldenVectors(t *testing.T) {
	segment, compacted, journal := vectorSegment(t), vectorCompacted(t), vectorJournal()
	stateHeader, state := vectorState()
	indexHeader, index := vectorIndex(t)
	marked, markedIndex := vectorMarkers(t)
	read := map[string][]byte{}
	for name, encoded := range map[string][]byte{
		"segment":           segment.Bytes,
		"segment-compacted": compacted.Bytes,
		"index":             format.AppendIndexFile(nil, &indexHeader, index),
		"state":             format.AppendStateFile(nil, &stateHeader, &state),
		"journal":           journal.Bytes,
		"journal-move":      vectorMove().Bytes,
		"segment-markers":   marked.Bytes,
		"index-markers":     format.AppendIndexFile(nil, &marked.Header, markedIndex),
	} {
		file := filepath.Join("testdata", "vectors", name+".hex")
		text, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) && *writeVectors {
			text = []byte(encodeVector(encoded))
			err = os.WriteFile(file, text, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
		read[name] = decodeVector(t, string(text))
		if !bytes.Equal(read[name], encoded) {
			t.Errorf("%s: this build writes something else:\n%s", name, encodeVector(encoded))
		}
	}
	got := formattest.ScanBytes(t, read["segment"], &segment.Header)
	if err := formattest.SamePositions(got.Frames, segment.Positions); err != nil || got.Err != nil ||
		got.Torn ||
		len(got.Holes) > 0 {
		t.Error("segment:", err, got.Err)
	}
	got = formattest.ScanBytes(t, read["segment-compacted"], nil)
	if err := formattest.SamePositions(got.Frames, compacted.Positions); err != nil || got.Err != nil ||
		got.Torn ||
		len(got.Holes) > 0 {
		t.Error("compacted segment:", err, got.Err)
	}
	if h, err := format.ParseFileHeader(read["segment-compacted"]); err != nil ||
		h != compacted.Header {
		t.Error("compacted segment:", err, h)
	}
	if h, x, err := format.ParseIndexFile(read["index"]); err != nil ||
		h.Salt != indexHeader.Salt || !reflect.DeepEqual(x, index) {
		t.Error("index:", err, x)
	}
	checkMoveVector(t, read["journal-move"])
	checkMarkerVectors(t, read["segment-markers"], read["index-markers"])
	if _, s, err := format.ParseStateFile(read["state"]); err != nil ||
		!reflect.DeepEqual(*s, state) {
		t.Error("state:", err, s)
	}
	scanned := scanJournal(t, read["journal"], 40)
	if err := sameGroups(scanned.groups, journal.Positions); err != nil || scanned.err != nil ||
		scanned.s.Torn || len(scanned.s.Holes) > 0 {
		t.Error("journal:", err, scanned.err)
	}
}
