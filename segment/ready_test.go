package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// A large batch does not wait for the segment file to be created; it goes to the journal instead.
func TestLargeBatchesDoNotWaitForAFile(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.log.SegmentBytes = 1 << 20 })
	o := r.serve(16)[0]
	create := &mem.Fault{Kind: core.DiskCreate, Path: "topics/*.log", Action: mem.FaultDelay,
		Delay: 1000, Count: -1}
	acked := func(what string) {
		t.Helper()
		hits := create.Hits()
		for range 3 {
			o.append(1, 100<<10)
			r.until(what, func() bool { return o.log.DurableOffset() == o.log.EndOffset() })
		}
		if create.Hits() == hits {
			t.Fatalf("%s: no file is being made", what)
		}
		if g := o.log.active(); g != nil && !g.ended {
			t.Fatalf("%s: the file was there before", what)
		}
	}
	create = r.fs.Inject(create)
	acked("the first segment")
	r.settle() // the file now exists and has the journaled batches
	if g := o.log.active(); g == nil || g.lastIndex != o.log.LastIndex() {
		t.Fatal("the segment was not written")
	}
	r.fs.ClearFaults()

	// From then on, batches go only to the segment, until it is full.
	frames := r.store.stats.DirectFrames
	o.append(1, 100<<10)
	r.settle()
	if r.store.stats.DirectFrames != frames+1 {
		t.Fatal("a large batch went through the journal beside a segment that has room")
	}
	for o.log.active().position+(128<<10) <= o.log.options.SegmentBytes {
		o.append(1, 100<<10)
		r.settle()
	}
	create = r.fs.Inject(&mem.Fault{Kind: core.DiskCreate, Path: "topics/*.log",
		Action: mem.FaultDelay, Delay: 1000, Count: -1})
	o.append(1, 100<<10)
	acked("the next segment")
	r.settle()
	r.fs.ClearFaults()
	o.check(0)
	c := r.branch(r.fs.Crash(1, dropAll))
	got := c.reopen(16)[0]
	if got.log.EndOffset() != o.log.EndOffset() || len(got.log.CorruptRanges()) > 0 {
		t.Fatalf("after a power cut the log ends at %d, want %d; damaged %+v", got.log.EndOffset(),
			o.log.EndOffset(), got.log.CorruptRanges())
	}
}

// While a partition's segment cannot be created, its large batches stay out of the journal that all
// partitions share. Otherwise they would block the recycling of the journal until they reached a
// segment.
func TestFailedFileCreationDoesNotPinTheJournal(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	r.fs.Inject(&mem.Fault{Kind: core.DiskCreate, Path: "topics/*.log", Count: -1})
	o.append(1, 100<<10)
	r.until("the failure", func() bool { return o.log.writing.createFailed })
	r.settle()
	o.append(1, 10) // the term is open again
	r.settle()
	frames := r.store.stats.DirectFrames
	o.append(1, 100<<10)
	r.turn()
	if r.store.stats.DirectFrames != frames+1 {
		t.Error("a large batch went to the journal although its segment cannot be made")
	}
	r.fs.ClearFaults()
	for range 3 {
		r.tick(2e9)
	}
	if o.log.writing.createFailed || o.log.DurableOffset() != o.log.EndOffset() {
		t.Fatalf("failed %v, durable %d of %d once files can be made", o.log.writing.createFailed,
			o.log.DurableOffset(), o.log.EndOffset())
	}
	o.check(0)
}
