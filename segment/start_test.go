package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// startPartial starts the store with partition 16 only.
func (r *fixture) startPartial() *storeFixtureOwner {
	r.t.Helper()
	o := r.open(16)
	if err := r.store.StartPartial(); err != nil {
		r.t.Fatal(err)
	}
	return o
}

func TestPartialStartKeepsTheJournalDataOfOtherLogs(t *testing.T) {
	r, want := quarantinedFixture(t)
	r.kill(2)
	// Each startup fills the journal, so the next one has to add a file.
	for range 2 {
		o := r.startPartial()
		r.settle()
		for len(r.store.journal.free) > 0 {
			o.append(1, 4<<10)
			r.settle()
			if r.store.Stats().JournalRecycles > 0 {
				t.Fatal("the journal was recycled")
			}
		}
		r.crash(3, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop})
	}
	if r.startPartial(); len(r.store.journal.live) <= r.dataDir.JournalFiles {
		t.Errorf("the journal has only %d files in use, so it had no room", len(r.store.journal.live))
	}
	r.kill(4)
	if files := r.quarantinedFiles(); len(files) > 0 {
		t.Errorf("the startups have written %v", files)
	}
	r.checkQuarantined(want)
}

func TestPartialStartKeepsWhetherTheLastShutdownWasClean(t *testing.T) {
	for _, clean := range []bool{false, true} {
		r := newFixture(t, nil)
		for _, o := range r.serve(16, 17) {
			o.append(1, 100)
		}
		if r.settle(); clean {
			r.stop()
		}
		r.kill(1)
		r.startPartial().append(1, 100)
		r.settle()
		r.stop()
		if r.kill(2); r.store.replay.Clean != clean {
			t.Errorf("after a shutdown with clean=%v, the journal has clean=%v", clean, r.store.replay.Clean)
		}
	}
}

func TestPartialStartLeavesTheFreeSpaceOfANearlyFullDisk(t *testing.T) {
	r, _ := quarantinedFixture(t)
	r.kill(2)
	o := r.startPartial()
	for r.settle(); len(r.store.journal.free) > 0; r.settle() {
		o.append(1, 4<<10)
	}
	r.kill(3)
	r.open(16)
	total, free, _ := r.fs.Space()
	want := r.store.journal.current.bytes / 2
	r.fs.SetCapacity(total - free + want)
	if err := r.store.StartPartial(); err != nil {
		t.Fatal(err)
	}
	if _, free, _ := r.fs.Space(); free != want || len(r.store.journal.free) > 0 {
		t.Errorf("the disk has %d free bytes and the journal %d free files, want %d and 0", free, len(r.store.journal.free), want)
	}
}
