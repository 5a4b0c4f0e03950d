package segment

import (
	"bytes"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A crash interrupts an update of the list of journal files, after the backup copy is written but
// before the primary file is. Startup uses the primary if it is intact, and first rewrites the copy
// to match. The two therefore never diverge, and the copy can replace a primary that is corrupted
// later.
func TestMetaFileCopyIsNeverStale(t *testing.T) {
	r := newFixture(t, nil)
	r.serve(16)[0].append(1, 10)
	r.settle()
	before := r.readAll(format.LayoutPath)
	fault := r.fs.Inject(&mem.Fault{Kind: core.DiskRename,
		Path: format.LayoutPath + format.TempSuffix})
	if _, err := r.dataDir.AddJournal(0, datadir.JournalFileBytesMin); err == nil ||
		fault.Hits() != 1 {
		t.Fatalf("the change was not cut: %v", err)
	}
	if bytes.Equal(r.readAll(format.LayoutPath+format.CopySuffix), before) ||
		!bytes.Equal(r.readAll(format.LayoutPath), before) {
		t.Fatal("the copy is not the newer of the two")
	}
	whole := r.branch(r.fs.Kill(0))
	if !bytes.Equal(whole.readAll(format.LayoutPath), before) ||
		!bytes.Equal(whole.readAll(format.LayoutPath+format.CopySuffix), before) {
		t.Error("the start did not make the copy the same as the file")
	}
	fs := r.fs.Kill(0)
	(&fixture{t: t, fs: fs}).patch(format.LayoutPath, 100, []byte("damage"))
	dir, err := datadir.Open(fs.Kill(0), r.options.dataDir)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := len(dir.Journal(0).Listed),
		int(r.options.dataDir.JournalBytes/r.options.dataDir.JournalFileBytes)+1; got != want {
		t.Errorf("%d journal files are listed from the copy, want %d", got, want)
	}
	corrupted := r.branch(fs)
	if !bytes.Equal(corrupted.readAll(format.LayoutPath),
		corrupted.readAll(format.LayoutPath+format.CopySuffix)) {
		t.Error("the damaged file was not written again")
	}
	if o := corrupted.open(16); o.log.EndOffset() != 1 {
		t.Errorf("the log ends at %d", o.log.EndOffset())
	}
}

// If both the file and its copy are corrupt, startup fails and names the file. A directory without
// a readable journal list must not be treated as new.
func TestStartupFailsWithoutAnIntactMetaFile(t *testing.T) {
	r := newFixture(t, nil)
	r.serve(16)[0].append(1, 10)
	r.settle()
	for _, name := range []string{format.IdentityPath, format.LayoutPath} {
		c := *r
		c.ops, c.fs = nil, r.fs.Kill(0)
		for _, each := range []string{name, name + format.CopySuffix} {
			c.patch(each, 50, []byte("damage"))
		}
		if err := c.tryStart(); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("started without %s: %v", name, err)
		}
	}
}

// On a full disk, startup logs a missing or corrupt copy and continues; the next startup with free
// space rewrites it. An intact copy that differs from the primary must be removed first.
func TestMetaFileCopyNeedsNoFreeSpace(t *testing.T) {
	r := newFixture(t, nil)
	r.serve(16)[0].append(1, 10)
	r.settle()
	full := func() *fixture {
		c := *r
		c.ops, c.fs = nil, r.fs.Kill(0)
		return &c
	}
	c := full()
	c.patch(format.LayoutPath+format.CopySuffix, 100, []byte("damage"))
	fault := c.fs.Inject(&mem.Fault{Kind: core.DiskWrite,
		Path: format.LayoutPath + format.CopySuffix + "*", Count: -1, Err: core.ErrDiskFull})
	if err := c.tryStart(); err != nil || fault.Hits() == 0 {
		t.Errorf("the start does not do without the copy: %v", err)
	}
	cut := r.fs.Inject(&mem.Fault{Kind: core.DiskRename,
		Path: format.LayoutPath + format.TempSuffix})
	if _, err := r.dataDir.AddJournal(0, datadir.JournalFileBytesMin); err == nil ||
		cut.Hits() != 1 {
		t.Fatalf("the change was not cut: %v", err)
	}
	c = full()
	c.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: format.LayoutPath + format.CopySuffix + "*",
		Count: -1, Err: core.ErrDiskFull})
	if err := c.tryStart(); err == nil {
		t.Error("a copy of another time stays beside the file")
	}
}

// On a full disk, startup uses the copy of a corrupt file. It doesn't if the file is only unreadable,
// because a later startup could then go back to that file.
func TestCorruptMetaFileNeedsNoFreeSpace(t *testing.T) {
	r := newFixture(t, nil)
	r.serve(16)[0].append(1, 10)
	r.settle()
	for _, name := range []string{format.IdentityPath, format.LayoutPath} {
		for _, corrupt := range []bool{true, false} {
			c := *r
			c.ops, c.fs = nil, r.fs.Kill(0)
			if corrupt {
				c.patch(name, 50, []byte("damage"))
			} else {
				c.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: name, Count: -1})
			}
			full := c.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: name + "*", Count: -1, Err: core.ErrDiskFull})
			if err := c.tryStart(); (err == nil) != corrupt || full.Hits() == 0 {
				t.Fatalf("%s, corrupt %t: startup returned %v after %d failed writes", name, corrupt, err, full.Hits())
			}
			if corrupt && c.open(16).log.EndOffset() != 1 {
				t.Errorf("%s: the record is lost", name)
			}
		}
	}
}
