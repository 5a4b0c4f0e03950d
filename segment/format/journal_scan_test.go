package format_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/format/formattest"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

type journalScanned struct {
	groups []formattest.GroupPosition
	s      *inspect.JournalScanner
	err    error
}

func scanJournal(t testing.TB, b []byte, expect uint64) journalScanned {
	t.Helper()
	s := &inspect.JournalScanner{}
	got := journalScanned{s: s}
	if got.err = s.Open(bytes.NewReader(b), int64(len(b)), nil); got.err != nil {
		return got
	}
	if expect > 0 {
		s.Expect(expect)
	}
	for s.Next() {
		got.groups = append(got.groups, formattest.GroupPosition{
			Position: s.Position, Header: s.Group, Body: bytes.Clone(s.Body)})
	}
	got.err = s.Err()
	return got
}

func sameGroups(a, b []formattest.GroupPosition) error {
	if len(a) != len(b) {
		return fmt.Errorf("%d groups, want %d", len(a), len(b))
	}
	for i := range a {
		if a[i].Position != b[i].Position || a[i].Header != b[i].Header ||
			!bytes.Equal(a[i].Body, b[i].Body) {
			return fmt.Errorf("group %d is %+v, want %+v", i, a[i].Header, b[i].Header)
		}
	}
	return nil
}

// smallJournal writes four groups to a recycled file, each synced before the next was issued.
func smallJournal() *formattest.JournalWriter {
	w := formattest.NewJournalWriter(formattest.JournalHeader(2), 40)
	w.Group(39, 3)
	w.Group(40, 100)
	w.Group(41, 1)
	w.Group(42, 2)
	return w
}

// olderLife returns the contents that a journal file had before it was recycled.
func olderLife() []byte {
	old := formattest.NewJournalWriter(formattest.JournalHeader(1), 3)
	for i := range 9 {
		old.Group(uint64(2+i), 20)
	}
	return old.Bytes
}

func TestJournalScanWalksGroupsAndIgnoresStaleOnes(t *testing.T) {
	w := smallJournal()
	for name, b := range map[string][]byte{
		"zeroed":   append(bytes.Clone(w.Bytes), make([]byte, 3*format.FileHeaderBytes)...),
		"recycled": w.Over(olderLife()),
		"full":     w.Bytes,
	} {
		got := scanJournal(t, b, 40)
		if err := sameGroups(got.groups, w.Positions); err != nil || got.err != nil {
			t.Fatal(name, err, got.err)
		}
		if got.s.Torn || len(got.s.Holes) != 0 || got.s.Expected != 44 ||
			got.s.End != int64(len(w.Bytes)) || got.s.SyncedMax != 42 {
			t.Fatalf("%s: %+v", name, got.s)
		}
	}
}

// A flipped bit counts as corruption if a later group records the affected group as synced. In the
// last group, it counts as a torn write. The other groups are returned intact.
func TestJournalScanEveryFlippedByte(t *testing.T) {
	w := smallJournal()
	b := w.Over(olderLife())
	for at := format.FileHeaderBytes; at < len(w.Bytes); at++ {
		victim := -1
		for i, p := range w.Positions {
			if int64(at) >= p.Position && int64(at) < p.Position+format.GroupHeaderBytes+int64(len(p.Body)) {
				victim = i
			}
		}
		b[at] ^= 0x10
		got := scanJournal(t, b, 40)
		b[at] ^= 0x10
		if got.err != nil {
			t.Fatal(at, got.err)
		}
		want := w.Positions
		if victim >= 0 {
			want = append(append([]formattest.GroupPosition(nil), w.Positions[:victim]...),
				w.Positions[victim+1:]...)
		}
		if err := sameGroups(got.groups, want); err != nil {
			t.Fatalf("byte %d of group %d: %v", at, victim, err)
		}
		switch last := len(w.Positions) - 1; {
		case victim == last:
			if !got.s.Torn || len(got.s.Holes) != 0 || got.s.Expected != 43 {
				t.Fatalf("byte %d: %+v", at, got.s)
			}
		case victim >= 0:
			missing := w.Positions[victim].Header.Sequence
			if len(got.s.Holes) != 1 || got.s.Holes[0].First != missing ||
				got.s.Holes[0].Next != missing+1 {
				t.Fatalf("byte %d of group %d: holes %v", at, victim, got.s.Holes)
			}
		}
	}
}

func TestJournalScanEveryTruncation(t *testing.T) {
	w := smallJournal()
	for size := format.FileHeaderBytes; size < len(w.Bytes); size++ {
		got := scanJournal(t, w.Bytes[:size], 40)
		whole := 0
		for _, p := range w.Positions {
			if p.Position+format.GroupHeaderBytes+int64(len(p.Body)) <= int64(size) {
				whole++
			}
		}
		if err := sameGroups(got.groups, w.Positions[:whole]); err != nil || len(got.s.Holes) != 0 {
			t.Fatal(size, err, got.s.Holes)
		}
	}
}

// Two unsynced groups were in flight: the first is torn and the second intact. Neither was acked,
// so both are dropped.
func TestJournalScanTornBeforeUnsyncedGroup(t *testing.T) {
	w := formattest.NewJournalWriter(formattest.JournalHeader(1), 1)
	w.Group(0, 2)
	w.Group(1, 2)
	w.Group(1, 2)
	w.Bytes[w.Positions[1].Position+80] ^= 1
	got := scanJournal(t, w.Bytes, 1)
	if len(got.groups) != 1 || !got.s.Torn || got.s.Beyond != 1 || len(got.s.Holes) != 0 ||
		got.s.Expected != 2 {
		t.Fatalf("%d groups, %+v", len(got.groups), got.s)
	}
	// The result is the same if the first of the two groups is all zeros.
	clear(w.Bytes[w.Positions[1].Position:w.Positions[2].Position])
	got = scanJournal(t, w.Bytes, 1)
	if len(got.groups) != 1 || !got.s.Torn || got.s.Beyond != 1 {
		t.Fatalf("%d groups, %+v", len(got.groups), got.s)
	}
}

// An earlier recovery discarded a torn group and the intact group after it. The broker then wrote
// new groups after those two, with higher sequence numbers. The scan skips the discarded groups.
func TestJournalScanRestart(t *testing.T) {
	w := formattest.NewJournalWriter(formattest.JournalHeader(1), 1)
	w.Group(0, 2)
	w.Group(1, 2)
	w.Group(1, 2)
	w.Sequence, w.Flags = 10, format.GroupRestart
	w.Group(1, 1)
	w.Flags = 0
	w.Group(10, 1)
	w.Bytes[w.Positions[1].Position+80] ^= 1
	got := scanJournal(t, w.Bytes, 1)
	want := []formattest.GroupPosition{w.Positions[0], w.Positions[3], w.Positions[4]}
	if err := sameGroups(got.groups, want); err != nil || got.s.Torn || len(got.s.Holes) != 0 ||
		got.s.Cut != 1 || got.s.Expected != 12 {
		t.Fatalf("%v %+v", err, got.s)
	}
	// The same bad group counts as corruption if a later group records it as synced.
	w = formattest.NewJournalWriter(formattest.JournalHeader(1), 1)
	w.Group(0, 2)
	w.Group(1, 2)
	w.Group(2, 2)
	w.Sequence, w.Flags = 10, format.GroupRestart
	w.Group(3, 1)
	w.Bytes[w.Positions[1].Position+80] ^= 1
	got = scanJournal(t, w.Bytes, 1)
	if len(got.groups) != 3 || len(got.s.Holes) != 1 || got.s.Holes[0].First != 2 ||
		got.s.Holes[0].Next != 3 {
		t.Fatalf("%d groups %+v", len(got.groups), got.s)
	}
}

// A bad group counts as corruption if the first group after a restart says that recovery accepted
// it.
func TestJournalScanRestartAfterCorruption(t *testing.T) {
	w := formattest.NewJournalWriter(formattest.JournalHeader(1), 1)
	w.Group(0, 2)
	w.Group(1, 2)
	w.Sequence, w.Flags = 10, format.GroupRestart
	w.Group(2, 1)
	w.Bytes[w.Positions[1].Position+80] ^= 1
	got := scanJournal(t, w.Bytes, 1)
	if len(got.groups) != 2 || len(got.s.Holes) != 1 || got.s.Holes[0].First != 2 ||
		got.s.Cut != 0 {
		t.Fatalf("%d groups %+v", len(got.groups), got.s)
	}
}

func TestJournalScanWithACorruptFirstGroup(t *testing.T) {
	w := smallJournal()
	w.Bytes[w.Positions[0].Position] ^= 1
	for _, expect := range []uint64{0, 40} {
		got := scanJournal(t, w.Bytes, expect)
		if len(got.groups) != 3 || len(got.s.Holes) != 1 || got.s.Holes[0].Next != 41 ||
			got.s.Holes[0].First != expect {
			t.Fatalf("%d groups, %+v", len(got.groups), got.s)
		}
	}
}

func TestJournalScanRejectsForeignFiles(t *testing.T) {
	w := smallJournal()
	for name, change := range map[string]func(*format.FileHeader){
		"incarnation": func(h *format.FileHeader) { h.DirectoryID[3]++ },
		"layout":      func(h *format.FileHeader) { h.Layout++ },
		"shard":       func(h *format.FileHeader) { h.Shard++ },
		"file number": func(h *format.FileHeader) { h.FileNumber++ },
	} {
		want := w.Header
		change(&want)
		s := &inspect.JournalScanner{}
		if err := s.Open(bytes.NewReader(w.Bytes), int64(len(w.Bytes)), &want); !errors.Is(err,
			format.ErrFileForeign) || s.Next() {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestEachFrame(t *testing.T) {
	w := smallJournal()
	frames := 0
	err := format.EachFrame(w.Positions[1].Body,
		func(_ int, h *format.FrameHeader, payload []byte, err error) error {
			if err != nil {
				t.Fatal(err)
			}
			if start, err := format.ParseLogStart(payload); err != nil || int(start) != frames {
				t.Fatal(start, err)
			}
			frames++
			return nil
		})
	if err != nil || frames != 100 {
		t.Fatal(frames, err)
	}
	body := bytes.Clone(w.Positions[0].Body)
	if err := format.EachFrame(body[:len(body)-1],
		func(int, *format.FrameHeader, []byte, error) error { return nil }); !errors.Is(err,
		format.ErrFrameShort) {
		t.Fatal(err)
	}
	// An unknown frame kind stops only its own partition.
	h := format.FrameHeader{Kind: 200, Partition: 99, Bytes: 3}
	future := make([]byte, format.FrameHeaderBytes+3)
	h.Put(future)
	var kinds []format.FrameKind
	err = format.EachFrame(append(future, body...),
		func(_ int, h *format.FrameHeader, _ []byte, err error) error {
			if (h.Kind == 200) != errors.Is(err, format.ErrFrameUnknown) {
				t.Fatal(h.Kind, err)
			}
			kinds = append(kinds, h.Kind)
			return nil
		})
	if err != nil || len(kinds) != 4 {
		t.Fatal(kinds, err)
	}
}

func FuzzJournalScanner(f *testing.F) {
	w := formattest.NewJournalWriter(formattest.JournalHeader(2), 5)
	w.Group(4, 1)
	w.Group(5, 2)
	f.Add(w.Bytes[format.FileHeaderBytes : format.FileHeaderBytes+format.GroupHeaderBytes+len(w.Positions[0].Body)])
	f.Add(w.Bytes[format.FileHeaderBytes : format.FileHeaderBytes+core.DiskAlignment+format.GroupHeaderBytes+len(w.Positions[1].Body)])
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, body []byte) {
		b := append(bytes.Clone(w.Bytes[:format.FileHeaderBytes]), body...)
		got := scanJournal(t, b, 0)
		last := uint64(0)
		for _, g := range got.groups {
			if g.Header.Sequence <= last && last != 0 {
				t.Fatal("sequences do not rise")
			}
			last = g.Header.Sequence
			_ = format.EachFrame(g.Body, func(int, *format.FrameHeader, []byte, error) error {
				return nil
			})
		}
	})
}
