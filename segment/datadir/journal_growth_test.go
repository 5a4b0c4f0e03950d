package datadir

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

func TestJournalGrowsWithTheSetting(t *testing.T) {
	for _, journalDir := range []string{"", "/a"} {
		m, _ := newMachine(t, journalDir)
		for _, step := range []struct {
			mib, fileMiB int64
			files        int
			layout       uint32
		}{
			{3, 1, 3, 1},
			{6, 1, 6, 2},
			{12, 2, 6, 3}, // the same number of larger files
			{12, 1, 6, 3}, // the existing files are large enough
			{6, 2, 3, 3},
		} {
			o := m.options(journalDir, 1)
			o.JournalBytes, o.JournalFileBytes = step.mib<<20, step.fileMiB<<20
			d, err := Open(m["/data"], o)
			if err != nil {
				t.Fatal(err)
			}
			if size := int64(d.JournalFiles) * d.journals[0][0].Bytes; size != o.JournalBytes ||
				d.JournalFiles != step.files || len(d.journals[0]) < step.files || d.layout != step.layout {
				t.Fatalf("%+v: layout %d uses %d of the files %v", step, d.layout, d.JournalFiles, d.journals[0])
			}
			m = m.copy(0, mem.FateDrop)
			m.expectFrame(t, journalDir, 1)
		}
	}
}

func TestJournalGrowsOnlyAsFarAsTheDiskAllows(t *testing.T) {
	var said bytes.Buffer
	files := mem.New()
	o := Options{Shards: 1, JournalBytes: 4 << 20, JournalFileBytes: 1 << 20, Log: slog.New(slog.NewTextHandler(&said, nil))}
	openFilled(t, files, o)
	o.JournalBytes, o.JournalFileBytes = 32<<20, 4<<20
	for _, step := range []struct {
		diskMiB, mib int64
		files        int
		warns        bool
	}{{20, 4, 4, true}, {66, 16, 8, true}, {100, 16, 8, true}, {130, 32, 8, false}} {
		said.Reset()
		files.SetCapacity(step.diskMiB << 20)
		d, total := openFilled(t, files, o)
		if total>>20 != step.mib || d.JournalFiles != step.files || strings.Contains(said.String(), "too small") != step.warns {
			t.Fatalf("%+v: the journal has %d bytes in %d files; the log says: %s", step, total, d.JournalFiles, &said)
		}
	}
}

// The broker works with its smaller journal, whichever step of the growth fails.
func TestFailedGrowthDoesNotPreventStartup(t *testing.T) {
	for _, fault := range []*mem.Fault{
		{Kind: core.DiskCreate, Path: format.JournalPath(2, 0, 2), Err: core.ErrDiskFull},
		{Kind: core.DiskRename, Path: format.LayoutPath + format.TempSuffix},
	} {
		m, _ := newMachine(t, "")
		o := m.options("", 1)
		o.JournalBytes = 6 << 20
		injected := m["/data"].Inject(fault)
		d, err := Open(m["/data"], o)
		if err != nil || injected.Hits() != 1 {
			t.Fatalf("%s: got %v after %d faults, want a startup after one", fault.Path, err, injected.Hits())
		}
		if left, _ := format.FileExists(m["/data"], format.JournalPath(2, 0, 1)); left || d.layout != 1 || d.JournalFiles != 3 {
			t.Errorf("%s: layout %d has %d files; the new layout remains: %v", fault.Path, d.layout, d.JournalFiles, left)
		}
		m.copy(0, mem.FateDrop).expectFrame(t, "", 1)
	}
}
