package datadir

import (
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/replay"
)

const storedPartition core.PartitionID = 16

// machine is a set of drives by mount point. The data directory is /data.
type machine map[string]*mem.FS

// newMachine returns a machine whose journal is in journalDir and holds one frame. The broker has
// not shut down cleanly.
func newMachine(t *testing.T, journalDir string) (machine, *Dir) {
	t.Helper()
	m := machine{"/data": mem.New(), "/a": mem.New(), "/b": mem.New()}
	d := m.mustOpen(t, journalDir, 1)
	frame := make([]byte, format.FrameHeaderBytes)
	h := format.FrameHeader{Kind: format.FrameNoop, Partition: storedPartition, Index: 1, Term: 1,
		Generation: 1, PayloadCRC: proto.CRC(nil)}
	h.Put(frame)
	journal := &journalCopy{dir: d, at: -1}
	if err := errors.Join(journal.add(frame), journal.finish(), d.RaiseLevel(core.LevelSafeguards)); err != nil {
		t.Fatal(err)
	}
	return m, d
}

func (m machine) options(journalDir string, shards int) Options {
	return Options{Shards: shards, JournalBytes: 3 << 20, JournalFileBytes: 1 << 20, Path: "/data",
		JournalDir: journalDir, OpenJournalDir: func(path string) (core.FS, error) {
			if m[path] == nil {
				return nil, fs.ErrNotExist
			}
			return m[path], nil
		}}
}

func (m machine) open(journalDir string, shards int) (*Dir, error) {
	return Open(m["/data"], m.options(journalDir, shards))
}

func (m machine) mustOpen(t *testing.T, journalDir string, shards int) *Dir {
	t.Helper()
	d, err := m.open(journalDir, shards)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// expectFrame opens the machine and checks that its journal is in journalDir and has the frame.
func (m machine) expectFrame(t *testing.T, journalDir string, shards int) *Dir {
	t.Helper()
	d := m.mustOpen(t, journalDir, shards)
	if d.JournalDir() != journalDir {
		t.Fatalf("the journal is in %q, want %q", d.JournalDir(), journalDir)
	}
	j, err := replay.Read(d.Journal(core.ShardOf(storedPartition, shards)), 0, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if p := j.Partitions[storedPartition]; p == nil || len(p.Frames) != 1 {
		t.Fatalf("the journal in %q has %+v, want one frame", journalDir, p)
	}
	return d
}

func (m machine) expectRejection(t *testing.T, journalDir, message string) {
	t.Helper()
	if _, err := m.open(journalDir, 1); err == nil || !strings.Contains(err.Error(), message) {
		t.Fatalf("got %v, want an error with %q", err, message)
	}
}

// copy returns the machine's state after a power failure.
func (m machine) copy(seed uint64, fate mem.Fate) machine {
	after := machine{}
	for path, drive := range m {
		after[path] = drive.Crash(seed, mem.CrashOptions{Data: fate, Entries: fate})
	}
	return after
}

func (m machine) snapshot() machine { return m.copy(0, mem.FateKeep) }

func hasJournal(files core.FS) bool {
	entries, _ := files.List(".")
	for _, e := range entries {
		if strings.HasPrefix(e.Name, layoutPrefix) || strings.HasPrefix(e.Name, format.JournalIDPath) {
			return true
		}
	}
	return false
}

func TestJournalMovesWithTheSetting(t *testing.T) {
	m, _ := newMachine(t, "")
	if err := m["/a"].MakeDir("lost+found"); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		dir    string
		shards int
	}{{"/a", 1}, {"/a", 1}, {"/a", 3}, {"/b", 2}, {"", 2}, {"/a", 1}} {
		m = m.copy(0, mem.FateDrop)
		m.expectFrame(t, step.dir, step.shards)
		for path, drive := range m {
			if want := path == step.dir || step.dir == "" && path == "/data"; hasJournal(drive) != want {
				t.Fatalf("%+v: %s has journal files: %v", step, path, !want)
			}
		}
	}
}

// A startup is cut short at every operation on every drive. The next one must find the frame, with
// either the old or the new setting.
func TestInterruptedJournalMoves(t *testing.T) {
	for _, move := range [][2]string{{"", "/a"}, {"/a", "/b"}, {"/a", ""}, {"/a", "/a"}} {
		before, _ := newMachine(t, move[0])
		for _, drive := range []string{"/data", "/a", "/b"} {
			for skip := 0; ; skip++ {
				m := before.snapshot()
				fault := m[drive].Inject(&mem.Fault{Skip: skip, Count: -1})
				_, _ = m.open(move[1], 1)
				if fault.Hits() == 0 {
					break
				}
				m.copy(0, mem.FateDrop).expectFrame(t, move[1], 1)
				// Going back is rejected if the old directory could not be emptied after the switch.
				back := m.copy(uint64(skip), mem.FateRandom)
				if _, err := back.open(move[0], 1); err != nil && move[0] != "" && move[0] != move[1] &&
					strings.Contains(err.Error(), "empty this one") {
					back[move[0]] = mem.New()
				}
				back.expectFrame(t, move[0], 1)
			}
		}
	}
}

func TestWrongJournalDirIsRejected(t *testing.T) {
	m, d := newMachine(t, "/a")
	whileRunning := m.snapshot()
	if err := d.RenewJournalToken(true); err != nil {
		t.Fatal(err)
	}
	whileStopped := m.snapshot()
	m.mustOpen(t, "/a", 1)
	other, _ := newMachine(t, "/a")
	for _, c := range []struct {
		name, path string
		drive      *mem.FS
		message    string
	}{
		{"missing", "/a", nil, "does not exist"},
		{"empty or not mounted", "/a", mem.New(), "holds no journal"},
		{"foreign", "/a", other["/a"], "another data directory"},
		{"copied while running", "/a", whileRunning["/a"], "older or newer"},
		{"copied while stopped", "/a", whileStopped["/a"], "older or newer"},
		{"old data directory", "/data", whileStopped["/data"], "older or newer"},
	} {
		t.Run(c.name, func(t *testing.T) {
			wrong := m.snapshot()
			right := wrong[c.path]
			wrong[c.path] = c.drive
			for _, setting := range []string{"/a", "/b", ""} {
				wrong.expectRejection(t, setting, c.message)
			}
			wrong[c.path] = right
			wrong.expectFrame(t, "/a", 1)
		})
	}
}

func TestUsedDirectoryIsNotOverwritten(t *testing.T) {
	m, _ := newMachine(t, "")
	old := m.snapshot()
	m.mustOpen(t, "/a", 1)
	other, _ := newMachine(t, "")
	for message, data := range map[string]*mem.FS{
		"older or newer":         old["/data"], // from before the journal moved
		"another data directory": mem.New(),    // the data drive is not mounted
	} {
		machine{"/data": data, "/a": m["/a"]}.expectRejection(t, "/a", message)
	}
	machine{"/data": m["/a"]}.expectRejection(t, "", "a broker's journal directory")
	machine{"/data": m["/data"], "/a": m["/a"], "/b": other["/data"]}.expectRejection(t, "/b", "already contains")
	m.expectFrame(t, "/a", 1)
	other.expectFrame(t, "", 1)
}

func TestJournalDirMovedByHand(t *testing.T) {
	m, _ := newMachine(t, "/a")
	m["/b"] = m.snapshot()["/a"]
	m.expectRejection(t, "/b", "did not shut down cleanly")
	delete(m, "/a")
	if err := m.expectFrame(t, "/b", 1).RenewJournalToken(true); err != nil {
		t.Fatal(err)
	}
	m["/a"] = m.snapshot()["/b"] // after a clean shutdown, the original may stay
	m.expectFrame(t, "/a", 1)
	m.expectRejection(t, "/b", "older or newer")
}

func TestCopyOfADataDirLeavesTheOriginalsJournal(t *testing.T) {
	m, _ := newMachine(t, "/a")
	o := m.options("", 1)
	o.Path = "/copy"
	if _, err := Open(m.snapshot()["/data"], o); err != nil {
		t.Fatal(err)
	}
	m.expectFrame(t, "/a", 1)
}

func TestJournalDirAndFreeSpace(t *testing.T) {
	m, _ := newMachine(t, "/a")
	m["/b"].SetCapacity(2 << 20)
	m.expectRejection(t, "/b", "lower storage.journal-size")
	for _, drive := range []string{"/data", "/a"} {
		full := m.snapshot()
		fault := full[drive].Inject(&mem.Fault{Kind: core.DiskCreate, Count: -1, Err: core.ErrDiskFull})
		if full.expectFrame(t, "/a", 1); fault.Hits() == 0 {
			t.Errorf("nothing was written to %s", drive)
		}
		full.snapshot().expectFrame(t, "/a", 1)
	}
}

func TestJournalDirNeedsLevel5(t *testing.T) {
	m := machine{"/data": mem.New(), "/a": mem.New()}
	if err := m.mustOpen(t, "", 1).RaiseLevel(core.LevelSafeguards - 1); err != nil {
		t.Fatal(err)
	}
	if m.expectRejection(t, "/a", "needs feature level 5"); hasJournal(m["/a"]) {
		t.Error("the refused directory was written to")
	}
}
