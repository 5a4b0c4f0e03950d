package format_test

import (
	"bytes"
	"errors"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
	"github.com/pulsemq/pulsemq/segment/suspect"
)

func TestViewFailsOnlyAtAnUnreadableBlock(t *testing.T) {
	const bad = 2 * core.DiskAlignment
	var w format.ScanWindow
	w.Reset(failing{make([]byte, 2*bad), map[int64]bool{bad: true}}, 2*bad)
	for at, fails := range map[int64]bool{0: false, bad - 10: false, bad - 9: true, bad: true, bad + core.DiskAlignment: false} {
		b, err := w.View(at, 10)
		block, _ := errors.AsType[*format.BlockError](err)
		if fails && (b != nil || block == nil || block.Position != bad) || !fails && (len(b) != 10 || err != nil) {
			t.Errorf("at byte %d, got %d bytes and error %v", at, len(b), err)
		}
	}
}

func TestScanSkipsOnlyConfirmedSectors(t *testing.T) {
	w := formattest.SmallSegment(t)
	first, second := w.Positions[4].Position, w.Positions[7].Position
	scan := func(skip format.BadSectors, bad map[int64]bool) ([]format.Hole, error) {
		var s format.Scanner
		s.OpenAs(failing{w.Bytes, bad}, int64(len(w.Bytes)), &w.Header)
		s.Skip = skip
		err := s.Scan(func(*format.FrameHeader, []byte) error { return nil })
		return s.Holes, err
	}
	holes, _ := scan(format.EverySector(), map[int64]bool{first: true})
	var check format.SectorCheck
	var watch suspect.Watch
	check.Add(holes, []int64{first})
	watch.Fail(1e9, check.Ranges()...)
	early := check.Confirm(watch.Fail(11e9, check.Ranges()...))
	confirmed := check.Confirm(watch.Fail(21e9, check.Ranges()...))
	if _, err := scan(early, map[int64]bool{first: true}); !errors.Is(err, format.ErrUnreadable) {
		t.Errorf("got %v before the sector is confirmed, want a read error", err)
	}
	if got, err := scan(confirmed, map[int64]bool{first: true}); err != nil || len(got) != 1 {
		t.Errorf("got %v and the holes %v, want one hole", err, got)
	}
	if _, err := scan(confirmed, map[int64]bool{first: true, second: true}); !errors.Is(err, format.ErrUnreadable) {
		t.Errorf("got %v with another unreadable block, want a read error", err)
	}
}

// flaky is an intact file whose reads fail in a cycle, whichever block they are for.
type flaky struct {
	bytes         []byte
	fails         uint // a bit for each read of the cycle
	period, reads int
}

func (f *flaky) ReadAt(b []byte, at int64) (int, error) {
	if f.reads++; f.fails&(1<<(f.reads%f.period)) != 0 {
		return 0, syscall.EIO
	}
	return bytes.NewReader(f.bytes).ReadAt(b, at)
}

func TestAFlakyDiskHasNoBadSector(t *testing.T) {
	w, skipping := formattest.SmallSegment(t), 0
	for period := 2; period <= 4; period++ {
		for fails := range uint(1) << period {
			var s format.Scanner
			s.OpenAs(&flaky{bytes: w.Bytes, fails: fails, period: period}, int64(len(w.Bytes)), &w.Header)
			s.Skip = format.EverySector()
			if err := s.Scan(func(*format.FrameHeader, []byte) error { return nil }); err != nil || len(s.Skipped()) == 0 {
				continue
			}
			skipping++
			for range period {
				if s.FailsLocally() {
					t.Fatalf("reads that fail in the cycle %0*b look like a bad sector", period, fails)
				}
			}
		}
	}
	if skipping == 0 {
		t.Fatal("no scan has skipped a block")
	}
}

// A check confirms only holes, so a block outside them would fail scans forever.
func TestEveryUnreadableBlockIsInAHole(t *testing.T) {
	w := formattest.NewSegmentWriter(t, formattest.SegmentHeader(1, 0, 1))
	for _, size := range []int{100, 3 * core.DiskAlignment, 3900, 100} {
		w.Write(0, func() {
			w.Frame(format.FrameState, 0, make([]byte, size))
			w.Frame(format.FrameState, 0, make([]byte, size))
		})
	}
	w.Bytes = append(w.Bytes, make([]byte, 2*core.DiskAlignment)...)
	for _, corrupt := range []bool{false, true} {
		if corrupt { // the second write becomes a hole that begins before its unreadable block
			w.Bytes[w.Positions[4].Position] ^= 1
		}
		for block := int64(format.FileHeaderBytes); block < int64(len(w.Bytes)); block += core.DiskAlignment {
			got := formattest.ScanAll(t, &format.Scanner{}, failing{w.Bytes, map[int64]bool{block: true}},
				int64(len(w.Bytes)), &w.Header, nil)
			if holes := format.WithUnreadable(nil, append(got.Holes, got.Tail)); !format.HolesContain(holes, block) {
				t.Errorf("the block at %d is not in the unreadable holes %v", block, holes)
			}
		}
	}
}
