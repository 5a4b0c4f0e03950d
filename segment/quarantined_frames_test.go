package segment

import (
	"bytes"
	"errors"
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/datadir"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

// quarantinedFixture returns a store that is no longer running. Its partition 17 has been trimmed,
// is in its second term, and has acked records that exist only in the journal.
func quarantinedFixture(t *testing.T) (r *fixture, want []fixtureBatch) {
	r = newFixture(t, nil)
	for _, o := range r.serve(16, 17) {
		o.append(1, 100)
		r.settle()
		o.append(1, 100<<10)
		r.settle()
	}
	r.kill(1)
	r.open(16)
	o := r.open(17)
	r.store.Start()
	o.append(3, 100) // in the journal alone
	r.settle()
	if err := r.store.Trim(o.log, 2); err != nil {
		t.Fatal(err)
	}
	r.settle()
	if o.log.DurableOffset() != 5 || o.log.StartOffset() != 2 {
		t.Fatalf("the log is [%d, %d)", o.log.StartOffset(), o.log.DurableOffset())
	}
	return r, o.history
}

// verifyQuarantined checks that the offline tools find all the expected data in the directory.
func (r *fixture) verifyQuarantined(message string) {
	r.t.Helper()
	r.fs.ClearFaults()
	var out bytes.Buffer
	sum, err := inspect.Verify(r.fs, inspect.NewReport(&out, false))
	if err != nil || !strings.Contains(out.String(), format.QuarantinedFramesDir) ||
		!strings.Contains(message, "foreign") && !sum.Healthy() {
		r.t.Fatalf("verify: %v, %+v\n%s", err, sum, out.String())
	}
	out.Reset()
	if err := inspect.Dump(r.fs, r.quarantinedFiles()[0], inspect.NewReport(&out, false)); err != nil ||
		strings.Contains(out.String(), "damage") {
		r.t.Fatalf("dump: %v\n%s", err, out.String())
	}
}

// hold finishes startup as a shard does, setting aside the frames of unopened partitions.
func (r *fixture) hold() error {
	known := func(core.PartitionID) bool { return true }
	return errors.Join(r.store.HoldFailedLogs(known), r.store.Quarantine(known))
}

// quarantinedFiles returns the files that were set aside.
func (r *fixture) quarantinedFiles() (names []string) {
	entries, err := r.fs.List(format.QuarantinedFramesDir)
	if err != nil {
		return nil
	}
	for _, e := range entries {
		names = append(names, path.Join(format.QuarantinedFramesDir, e.Name))
	}
	return names
}

// checkQuarantined opens partition 17 and checks that it has every acked record.
func (r *fixture) checkQuarantined(want []fixtureBatch) {
	r.t.Helper()
	o := r.open(17)
	if o.log.DurableOffset() != 5 || o.log.StartOffset() != 2 || len(o.log.CorruptRanges()) > 0 {
		r.t.Fatalf("the log came back as [%d, %d) with damage %v", o.log.StartOffset(),
			o.log.DurableOffset(), o.log.CorruptRanges())
	}
	if n := len(o.history); n == 0 || o.history[n-1].base != want[len(want)-1].base {
		r.t.Fatalf("%d batches came back", n)
	}
	if o.log.Term() < 3 {
		r.t.Fatalf("the log goes on in term %d: its offsets may have been used in it", o.log.Term())
	}
}

// If a partition fails to open for any reason, the others are served and the journal is recycled
// without losing its acked records. The first startup that can open it recovers all of them.
func TestPartitionThatFailsToOpenLosesNothing(t *testing.T) {
	long(t)
	own := fixtureIdentity(17).dir()
	for name, c := range map[string]struct {
		spoil func(r *fixture) (restore func())
	}{
		"its segment cannot be opened": {func(r *fixture) func() {
			r.fs.Inject(&mem.Fault{Kind: core.DiskOpen, Path: own + "/*.log", Count: -1})
			return r.fs.ClearFaults
		}},
		"its segment cannot be synced": {func(r *fixture) func() {
			r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: own + "/*.log", Count: -1})
			return r.fs.ClearFaults
		}},
		"a foreign file lies in its folder": {func(r *fixture) func() {
			from := path.Join(fixtureIdentity(16).dir(), format.SegmentName(0, 1)+format.LogExtension)
			to := path.Join(own, format.SegmentName(0, 9)+format.LogExtension)
			restore := func() {
				for _, err := range []error{r.fs.Remove(to), r.fs.SyncDir(own)} {
					if err != nil {
						r.t.Fatal(err)
					}
				}
			}
			if f, err := r.fs.OpenRead(to); err == nil { // it is there
				f.Close()
				return restore
			}
			for _, err := range []error{r.fs.Rename(from, to), r.fs.SyncDir(own),
				r.fs.SyncDir(path.Dir(from))} {
				if err != nil {
					r.t.Fatal(err)
				}
			}
			return restore
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r, want := quarantinedFixture(t)
			r.fs = r.fs.Crash(1, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop,
				InFlight: mem.FateDrop})
			restore := func() {}
			for start := range 3 { // across several restarts
				restore = c.spoil(r)
				r.start()
				if _, err := r.tryOpen(17); err == nil {
					t.Fatal("it could be opened")
				}
				other := r.create(18 + core.PartitionID(start))
				if err := r.hold(); err != nil {
					t.Fatal(err)
				}
				if n := len(r.quarantinedFiles()); n != 1 {
					t.Fatalf("%d files are set aside", n)
				}
				if entries, _ := r.fs.List(datadir.QuarantineDir); len(entries) > 0 {
					t.Fatalf("of a known partition something is in quarantine: %v", entries)
				}
				r.store.Start()
				r.recycleAll(other)
				r.recycleAll(other)
				r.stop()
				r.verifyQuarantined(name)
			}
			restore()
			r.start()
			if r.store.Clean() {
				t.Error("the stop is called clean, though it knew nothing of a log")
			}
			r.checkQuarantined(want)
			if n := r.quarantinedFiles(); len(n) > 0 {
				t.Errorf("still set aside: %v", n)
			}
			if err := r.hold(); err != nil {
				t.Fatal(err)
			}
			r.store.Start()
			r.recycleAll(r.owners[17])
			r.crash(2, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop,
				InFlight: mem.FateDrop})
			if o := r.open(17); len(o.log.CorruptRanges()) > 0 || o.log.DurableOffset() < 5 {
				t.Fatalf("after a power cut the log ends at %d with damage %v",
					o.log.DurableOffset(), o.log.CorruptRanges())
			}
		})
	}
}

// Startup fails if it cannot set aside an unopened partition's frames, and a power failure at any
// step loses nothing.
func TestQuarantiningFramesFailsAtEveryStep(t *testing.T) {
	r, want := quarantinedFixture(t)
	base := r.fs.Crash(1, mem.CrashOptions{})
	for step := 0; ; step++ {
		c := r.branch(base.Kill(0))
		c.fs = base.Kill(uint64(step))
		c.fs.Inject(&mem.Fault{Kind: core.DiskOpen, Path: fixtureIdentity(17).dir() + "/*.log",
			Count: -1})
		c.start()
		if _, err := c.tryOpen(17); !errors.Is(err, syscall.EIO) {
			t.Fatalf("opened with %v", err)
		}
		failing := c.fs.Inject(&mem.Fault{Path: format.QuarantinedFramesDir + "*", Skip: step})
		err := c.hold()
		if failing.Hits() == 0 {
			if err != nil {
				t.Fatal(err)
			}
			if step < 4 {
				t.Fatalf("only %d steps", step)
			}
			return
		}
		if err == nil {
			t.Fatalf("step %d failed and nobody was told", step)
		}
		c.crash(uint64(step), mem.CrashOptions{})
		c.open(16)
		c.checkQuarantined(want)
		if err := c.hold(); err != nil {
			t.Fatal(err)
		}
		if n := c.quarantinedFiles(); len(n) > 0 {
			t.Fatalf("step %d left %v", step, n)
		}
	}
}

// The frames stay in the journal while the disk is full, and are saved once it has room.
func TestStartupOnAFullDiskWithAPartitionThatFailsToOpen(t *testing.T) {
	for _, freed := range []bool{false, true} {
		r, want := quarantinedFixture(t)
		r.fs = r.fs.Kill(1)
		r.fs.Inject(&mem.Fault{Kind: core.DiskOpen, Path: fixtureIdentity(17).dir() + "/*.log", Count: -1})
		total, free, _ := r.fs.Space()
		r.fs.SetCapacity(total - free)
		r.start()
		if _, err := r.tryOpen(17); err == nil {
			t.Fatal("it could be opened")
		}
		other := r.open(16)
		if err := r.hold(); err != nil {
			t.Fatal(err)
		}
		r.store.Start()
		for i := 0; !r.store.journal.recycleDue(); i++ {
			if err := r.store.SetLogStart(other.log, 1); err != nil || i == 100_000 {
				t.Fatalf("trim %d on the full disk: %v", i, err)
			}
			r.settle()
		}
		r.tick(5e9)
		if saved := r.quarantinedFiles(); len(saved) > 0 || r.store.stats.JournalRecycles > 0 {
			t.Fatalf("on the full disk, %v were saved and %d journal files recycled", saved, r.store.stats.JournalRecycles)
		}
		if r.fs.SetCapacity(1 << 50); freed {
			r.until("saving the frames", func() bool { r.tick(1e9); return !r.store.journal.pinned && !r.store.Full() })
			r.recycleAll(other)
		}
		r.fs.ClearFaults()
		r.crash(1, mem.CrashOptions{})
		r.checkQuarantined(want)
	}
}

// A corrupt quarantined file is not ignored. Its partition fails to open with an error that names the
// file, the other partitions are served, and the file is kept.
func TestCorruptQuarantinedFileIsRejectedByName(t *testing.T) {
	long(t)
	r, want := quarantinedFixture(t)
	r.fs = r.fs.Kill(1)
	r.fs.Inject(&mem.Fault{Kind: core.DiskOpen, Path: fixtureIdentity(17).dir() + "/*.log", Count: -1})
	r.start()
	if _, err := r.tryOpen(17); err == nil {
		t.Fatal("it could be opened")
	}
	if err := r.hold(); err != nil {
		t.Fatal(err)
	}
	name := r.quarantinedFiles()[0]
	whole := r.readAll(name)
	r.fs.ClearFaults()
	for at := 0; at < len(whole); at += 1 + len(whole)/50 {
		c := r.branch(r.fs.Kill(0))
		corrupted := append([]byte(nil), whole...)
		corrupted[at] ^= 4
		c.patch(name, 0, corrupted)
		c.start()
		if _, err := c.tryOpen(17); !errors.Is(err, format.ErrQuarantinedFile) ||
			!strings.Contains(err.Error(), name) {
			t.Fatalf("byte %d hurt: %v", at, err)
		}
		c.open(16)
		if err := c.hold(); err != nil {
			t.Fatal(err)
		}
		c.patch(name, 0, whole)
		c.start()
		c.checkQuarantined(want)
	}
}

// A partition's quarantined files are deleted with its topic.
func TestQuarantinedFilesOfDeletedPartitionsAreRemoved(t *testing.T) {
	r, _ := quarantinedFixture(t)
	r.fs = r.fs.Kill(1)
	r.fs.Inject(&mem.Fault{Kind: core.DiskOpen, Path: fixtureIdentity(17).dir() + "/*.log", Count: -1})
	r.start()
	if _, err := r.tryOpen(17); err == nil {
		t.Fatal("it could be opened")
	}
	if err := r.hold(); err != nil {
		t.Fatal(err)
	}
	r.fs.ClearFaults()
	r.kill(2)
	r.open(16)
	if err := r.store.HoldFailedLogs(func(id core.PartitionID) bool { return id != 17 }); err != nil ||
		len(r.quarantinedFiles()) != 1 {
		t.Fatalf("of a partition that the metadata does not know %v is left, %v", r.quarantinedFiles(), err)
	}
	if err := r.hold(); err != nil || len(r.quarantinedFiles()) != 0 {
		t.Fatalf("of a deleted partition %v is left, %v", r.quarantinedFiles(), err)
	}
}

// A transient disk error does not keep a partition from opening.
func TestOpenIsRetriedWhenTheDiskFails(t *testing.T) {
	r, want := quarantinedFixture(t)
	base := r.fs.Crash(1, mem.CrashOptions{})
	for _, kind := range []core.DiskOpKind{core.DiskOpen, core.DiskRead, core.DiskSync,
		core.DiskSyncDir, core.DiskWrite} {
		for skip := range 6 {
			c := r.branch(base.Kill(0))
			c.fs.Inject(&mem.Fault{Kind: kind, Path: fixtureIdentity(17).dir() + "*", Skip: skip,
				Count: openTriesMax - 1})
			c.checkQuarantined(want)
		}
	}
}

// An unreadable segment tail looks like one that was never written. It may hold acked records, so
// it is not truncated.
func TestUnreadableTailIsNotTruncated(t *testing.T) {
	long(t)
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(1, 100)
	r.settle()
	for range 3 {
		o.append(1, 100<<10) // straight to the segment
		r.settle()
	}
	acked := o.log.DurableOffset()
	if acked != 4 {
		t.Fatalf("%d are acknowledged", acked)
	}
	for at := range 8 * 12 {
		good, bad := 5+10*(at/12), 1+5*(at%12)
		c := r.branch(r.fs.Kill(0))
		// Fail the scan's first read, so that it falls back to reading block by block.
		c.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Skip: 1})
		c.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Skip: good, Count: bad})
		if o, err := c.tryOpen(16); err == nil && o.log.DurableOffset() < acked {
			t.Fatalf("behind %d blocks %d could not be read, and the log ends at %d of %d", good,
				bad, o.log.DurableOffset(), acked)
		} else if err != nil && !errors.Is(err, syscall.EIO) {
			t.Fatal(err)
		}
		c.fs.ClearFaults()
		c.kill(1)
		if o := c.open(16); o.log.DurableOffset() != acked || len(o.log.CorruptRanges()) > 0 {
			t.Fatalf("behind %d blocks %d could not be read, and the next start ends at %d of %d with damage %v",
				good, bad, o.log.DurableOffset(), acked, o.log.CorruptRanges())
		}
	}
}
