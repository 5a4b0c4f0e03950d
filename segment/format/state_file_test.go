package format_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"path"
	"reflect"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
)

func testState(segment format.FileHeader, n int) format.State {
	return format.State{Index: segment.BaseIndex + 6, Term: 3, Generation: 2,
		Segment: segment.Segment, Position: 5 * format.FileHeaderBytes,
		NextOffset: segment.BaseOffset + 8, LogStart: segment.BaseOffset,
		Epochs: format.EpochTable{Starts: []format.EpochStart{{Term: 1, Index: 1},
			{Term: 3, Index: segment.BaseIndex + 2, Offset: segment.BaseOffset}}},
		Owner: bytes.Repeat([]byte{0xee, 0}, n)}
}

func TestStateFileRoundTrip(t *testing.T) {
	h := formattest.SegmentHeader(4, 100, 50)
	for _, n := range []int{0, 40} {
		want := testState(h, n)
		back, got, err := format.ParseStateFile(format.AppendStateFile(nil, &h, &want))
		if err != nil || !reflect.DeepEqual(got.Epochs, want.Epochs) ||
			!bytes.Equal(got.Owner, want.Owner) {
			t.Fatalf("%v %+v", err, got)
		}
		got.Owner, want.Owner = nil, nil
		if !reflect.DeepEqual(*got, want) || back.Segment != 4 || back.Kind != format.FileState {
			t.Fatalf("%+v %+v", got, back)
		}
	}
}

func TestStateFileEveryFlipAndTruncation(t *testing.T) {
	h := formattest.SegmentHeader(4, 100, 50)
	s := testState(h, 30)
	good := format.AppendStateFile(nil, &h, &s)
	for at := range good {
		b := bytes.Clone(good)
		b[at] ^= 0x80
		if _, _, err := format.ParseStateFile(b); err == nil {
			t.Fatalf("flip at %d was not seen", at)
		}
		if _, _, err := format.ParseStateFile(good[:at]); err == nil {
			t.Fatalf("truncation at %d was not seen", at)
		}
	}
	if _, _, err := format.ParseStateFile(append(good, 0)); err == nil {
		t.Fatal("a surplus byte was not seen")
	}
}

func writeState(t *testing.T, files *formattest.Dir, h format.FileHeader,
	s format.State) *format.StateWrite {
	t.Helper()
	w := &format.StateWrite{Files: files,
		TempPath: format.StateTempPath(path.Join(formattest.PartitionDir,
			format.SegmentName(h.BaseOffset, h.Segment))),
		Segment: h, State: s}
	w.Run()
	return w
}

func anyState(*format.State) bool { return true }

// Simulates a power failure at each step. The old or the new state always survives, and the new one
// does once the job reports success.
func TestStateWriteAtEveryCrash(t *testing.T) {
	h := formattest.SegmentHeader(4, 100, 50)
	older, newer := testState(h, 3), testState(h, 4)
	newer.Index, newer.NextOffset = older.Index+1, older.NextOffset+1
	for failAt := 1; ; failAt++ {
		files := formattest.NewDir()
		files.Dirs[formattest.PartitionDir] = true
		if w := writeState(t, files, h, older); w.Err != nil {
			t.Fatal(w.Err)
		}
		files.Steps, files.FailAt = 0, failAt
		w := writeState(t, files, h, newer)
		got, bad, err := format.LatestValidState(files.Cut(), formattest.PartitionDir, &h, anyState)
		if err != nil || len(bad) != 0 {
			t.Fatalf("step %d: %v %v", failAt, err, bad)
		}
		if w.Err == nil {
			if got.Index != newer.Index {
				t.Fatal("the job said it is durable")
			}
			if failAt < 5 {
				t.Fatalf("only %d steps", failAt)
			}
			return
		}
		if !errors.Is(w.Err, formattest.ErrPowerCut) || got.Index != older.Index {
			t.Fatalf("step %d: %v, index %d", failAt, w.Err, got.Index)
		}
	}
}

func TestLatestValidStateFallsBack(t *testing.T) {
	files := formattest.NewDir()
	first, second := formattest.SegmentHeader(4, 100, 50), formattest.SegmentHeader(5, 200, 90)
	files.Dirs[formattest.PartitionDir] = true
	if s, bad, err := format.LatestValidState(files, formattest.PartitionDir, &first,
		anyState); s != nil ||
		bad != nil || err != nil {
		t.Fatal(s, bad, err)
	}
	writeState(t, files, first, testState(first, 3))
	newest := writeState(t, files, second, testState(second, 3)).Path()
	got, _, err := format.LatestValidState(files, formattest.PartitionDir, &first, anyState)
	if err != nil || got.Segment != 5 {
		t.Fatal(got, err)
	}
	// A state file whose segment is gone is skipped, but not reported as corrupt.
	got, bad, err := format.LatestValidState(files, formattest.PartitionDir, &first,
		func(s *format.State) bool {
			return s.Segment != 5
		})
	if err != nil || got.Segment != 4 || len(bad) != 0 {
		t.Fatal(got, bad, err)
	}
	b := files.Get(t, newest)
	b[len(b)-20] ^= 1
	got, bad, err = format.LatestValidState(files, formattest.PartitionDir, &first, anyState)
	if err != nil || got.Segment != 4 || len(bad) != 1 ||
		!errors.Is(bad[0].Err, format.ErrStateFile) {
		t.Fatal(got, bad, err)
	}
	// A copy of another partition's file does not pass either.
	foreign := first
	foreign.Partition++
	if _, bad, err = format.LatestValidState(files, formattest.PartitionDir, &foreign,
		anyState); !errors.Is(err,
		format.ErrStateUnusable) || len(bad) != 2 {
		t.Fatal(bad, err)
	}
}

func TestStateWriteReadsBack(t *testing.T) {
	h := formattest.SegmentHeader(4, 100, 50)
	files := formattest.NewDir()
	files.Dirs[formattest.PartitionDir] = true
	older := writeState(t, files, h, testState(h, 3))
	before := bytes.Clone(files.Get(t, older.Path()))
	files.Garble = true
	w := writeState(t, files, h, testState(h, 9))
	files.Garble = false
	if !errors.Is(w.Err, format.ErrStateReadBack) {
		t.Fatal(w.Err)
	}
	if !bytes.Equal(files.Get(t, older.Path()), before) || len(files.Names()) != 1 {
		t.Fatalf("the old state was touched: %v", files.Names())
	}
}

// FuzzStateFile wraps an arbitrary body in a valid header and checksum.
func FuzzStateFile(f *testing.F) {
	h := formattest.SegmentHeader(1, 5, 1)
	for _, n := range []int{0, 2} {
		s := testState(h, n)
		b := format.AppendStateFile(nil, &h, &s)
		f.Add(b[format.FileHeaderBytes : len(b)-4])
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		_, _, _ = format.ParseStateFile(body)
		b := make([]byte, format.FileHeaderBytes)
		h := h
		h.Kind = format.FileState
		h.Put(b)
		b = append(b, body...)
		b = binary.BigEndian.AppendUint32(b, proto.CRC(b))
		back, s, err := format.ParseStateFile(b)
		if err == nil && !bytes.Equal(format.AppendStateFile(nil, &back, s), b) {
			t.Fatal("decodes to something else")
		}
	})
}
