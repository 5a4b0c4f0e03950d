package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// recycleAll appends to the driver's log until every journal file that is in use now has been
// recycled.
func (r *fixture) recycleAll(driver *storeFixtureOwner) {
	r.t.Helper()
	want := r.store.stats.JournalRecycles + uint64(len(r.store.journal.live))
	for i := 0; r.store.stats.JournalRecycles < want; i++ {
		driver.append(2, 3000)
		r.turn()
		if i > 20_000 {
			r.t.Fatalf("%d files recycled, want %d", r.store.stats.JournalRecycles, want)
		}
	}
	r.settle()
}

// staleFixture returns a log that was rolled back after a failed fsync. Its segment still contains
// the discarded entries, and their indexes are higher than that of any entry appended since.
func staleFixture(t *testing.T) (r *fixture, o, driver *storeFixtureOwner) {
	r = newFixture(t, nil)
	owners := r.serve(16, 17)
	o = owners[0]
	o.append(1, 100<<10) // creates the segment
	r.settle()
	o.append(1, 100<<10)
	r.settle()
	fault := r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: segmentPath(16, 0, 1)})
	for range 5 {
		o.append(1, 70<<10) // one chain of writes, whose sync fails
	}
	r.until("the roll back", func() bool { return len(o.rolled) == 1 })
	if fault.Hits() != 1 || o.log.EndOffset() != 2 {
		t.Fatalf("%d faults, the log ends at %d", fault.Hits(), o.log.EndOffset())
	}
	o.append(1, 10)
	r.settle()
	return r, o, owners[1]
}

// staysDiscarded kills the process, which preserves unsynced writes, and checks that the log
// recovers unchanged.
func staysDiscarded(t *testing.T, r *fixture, o *storeFixtureOwner) {
	t.Helper()
	if len(o.log.segments) != 1 {
		t.Fatalf("%d segments: the frames behind the failure were to stay in the journal",
			len(o.log.segments))
	}
	c := r.branch(r.fs.Kill(1))
	got := c.reopen(16)[0]
	if got.log.EndOffset() != 3 || got.sum != o.sum || len(got.log.CorruptRanges()) > 0 {
		t.Fatalf("the log ends at %d, want 3; damaged %+v", got.log.EndOffset(), got.log.CorruptRanges())
	}
	got.history = o.history
	got.check(0)
}

// A rollback starts a new generation, and records in the journal the index where it begins.
// Recovery discards all older entries from that index on, even those whose index was never reused.
func TestGenerationRecordDiscardsOlderEntries(t *testing.T) {
	r, o, _ := staleFixture(t)
	staysDiscarded(t, r, o)
}

// A checkpoint repeats a partition's generation and the index where that generation begins. Entries
// discarded by a rollback therefore stay discarded after the journal file that first recorded the
// generation is recycled.
func TestCheckpointRepeatsTheGeneration(t *testing.T) {
	r, o, driver := staleFixture(t)
	r.recycleAll(driver)
	staysDiscarded(t, r, o)
}

// A checkpoint records how far the log is durable. Recovery therefore knows that bad bytes in a
// segment's last entries are corruption, not a torn write, even after the journal files with those
// entries were recycled.
func TestCheckpointRepeatsTheDurablePoint(t *testing.T) {
	r := newFixture(t, nil)
	owners := r.serve(16, 17)
	o := owners[0]
	o.append(1, 10)
	r.settle()
	for range 3 {
		o.append(1, 100<<10)
		r.settle()
	}
	r.recycleAll(owners[1])
	g := o.log.active()
	c := r.branchAfter(func(r *fixture) { r.patch(g.path, g.position-50<<10, []byte("damage")) })
	if c.store.Clean() {
		t.Fatal("a kill is called clean")
	}
	got := c.reopen(16)[0]
	if got.log.EndOffset() != 4 {
		t.Fatalf("the log ends at %d, 4 was durable", got.log.EndOffset())
	}
	_, err := got.read(3, 4, 1<<20)
	var corrupt *CorruptError
	if !errors.As(err, &corrupt) || corrupt.Start != 3 || corrupt.Next != 4 {
		t.Fatalf("reading the hurt offset: %v", err)
	}
	if _, err := got.read(0, 3, 1<<20); err != nil {
		t.Fatalf("what lies before: %v", err)
	}
}

// A journal file is freed only after the checkpoint that replaces it is durable, even if no topic
// requests an fsync.
func TestRecyclingWaitsForItsCheckpoint(t *testing.T) {
	r, owners := batchFixture(t, 16, 17)
	quiet, driver := owners[0], owners[1]
	quiet.appendAt(core.DurabilitySync, 3, 50)
	r.settle()
	durable := quiet.log.DurableOffset()
	cuts, wait := 0, 0
	for i := 0; r.store.stats.JournalRecycles < 6; i++ {
		if i > 20_000 {
			t.Fatalf("%d recycles", r.store.stats.JournalRecycles)
		}
		driver.append(2, 3000)
		r.turn()
		if r.store.journal.recycler.file != nil || r.store.journal.preparer.busy {
			wait = 3 // a few more turns, so that operations in flight complete
		}
		if wait == 0 {
			continue
		}
		wait--
		cuts++
		c := r.branch(r.fs.Crash(1, dropAll))
		if o := c.open(16); o.log.EndOffset() < durable || len(o.log.CorruptRanges()) > 0 {
			t.Fatalf("turn %d, %d recycles: the log ends at %d, %d was durable; damaged %+v", i,
				r.store.stats.JournalRecycles, o.log.EndOffset(), durable, o.log.CorruptRanges())
		}
	}
	if cuts < 6 {
		t.Fatalf("%d power cuts tried", cuts)
	}
}
