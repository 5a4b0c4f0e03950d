package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// Recycling a journal file writes a checkpoint entry for each log in it. Here the group with the
// last of those entries is slow to reach the disk. While it is in flight, the recycler must not
// collect the entries again, because their source is gone once the file is recycled.
func TestRecyclingWithASlowDisk(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.driver.LatencyMin, o.driver.LatencyMax = 1, 6 })
	owners := r.serve(1, 2, 3)
	for i := 0; r.store.Stats().JournalRecycles < 4; i++ {
		if i > 20_000 {
			t.Fatalf("the journal is not recycled: %+v", r.store.Stats())
		}
		_ = owners[i%len(owners)].tryAppend(2, 8<<10, core.DurabilitySync) // busy now and then
		r.turn()
		r.store.Tick(r.clock.mono)
	}
	r.settle()
}

// Recycling plans to copy some frames to the newest journal file, but by the time it writes there,
// they are already being written to their segment. The old journal file must not be freed until the
// segment has those frames.
func TestRecyclingWaitsForSegmentWritesInFlight(t *testing.T) {
	r := newFixture(t, nil)
	r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "*.jnl", Action: mem.FaultDelay, Delay: 20,
		Count: -1})
	owners := r.serve(1, 2)
	o, busy := owners[0], owners[1]
	o.append(1, 200<<10)
	r.store.logs.requestFlush(o.log, o.log.LastIndex())
	r.settle() // create the segment, so that large batches bypass the journal
	o.append(1, 100)
	k := &r.store.journal.recycler
	for i := 0; !k.ready || k.file.number != 1; i++ {
		if i > 20_000 {
			t.Fatal("the first file is not recycled")
		}
		if busy.log.unsynced < directBytesMin/2 { // a backlog would bypass the journal
			_ = busy.tryAppend(1, 50<<10, core.DurabilitySync)
		}
		r.turn()
	}
	if o.log.DurableOffset() != 2 || o.log.sealed.Index == o.log.LastIndex() {
		t.Fatalf("durable %d, sealed %d: the frame is not to be copied", o.log.DurableOffset(),
			o.log.sealed.Index)
	}
	// The next two appends cause the batch that is in the journal to be flushed to the segment.
	// Segment I/O is slow.
	slow := r.fs.Inject(&mem.Fault{Path: "topics/*", Action: mem.FaultDelay, Delay: 1000,
		Count: -1})
	o.append(1, 100)
	o.append(1, 200<<10)
	recycles := r.store.Stats().JournalRecycles
	for range 300 {
		r.turn()
	}
	if slow.Hits() == 0 {
		t.Fatal("nothing was on its way to the segment")
	}
	crashed := *r
	crashed.ops = nil
	crashed.crash(7, mem.CrashOptions{Data: mem.FateDrop, Entries: mem.FateDrop,
		InFlight: mem.FateDrop})
	if after := crashed.open(1); after.log.EndOffset() < 2 {
		t.Fatalf("an acked batch went with its journal file: %d recycled meanwhile",
			r.store.Stats().JournalRecycles-recycles)
	}
	r.fs.ClearFaults()
	r.until("the recycling", func() bool { return r.store.Stats().JournalRecycles > recycles })
}

// A small frame reaches the journal while the large one before it is on its way to the segment. That write fails, so
// both are discarded. Recycling must not wait for the small one, or the journal fills up and stops every log.
func TestRecyclingDoesNotWaitForDiscardedFrames(t *testing.T) {
	r := newFixture(t, nil)
	owners := r.serve(1, 2)
	o, busy := owners[0], owners[1]
	o.append(1, 100<<10)
	r.settle() // create the segment, so that large batches bypass the journal
	r.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "topics/*.log", Action: mem.FaultDelay, Delay: 50})
	r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "topics/*.log"})
	o.append(1, 100<<10)
	r.turn()
	for range 5 {
		o.append(1, 100)
		r.turn()
	}
	r.until("the rollback", func() bool { return len(o.rolled) == 1 })
	r.tick(2e9) // wait out the failure backoff

	// These frames reuse some of the discarded indexes, and are too large to be copied forward.
	o.append(1, copyForwardBytesMax*2/3)
	o.append(1, copyForwardBytesMax*2/3)
	for i := 0; r.store.Stats().JournalRecycles == 0; i++ {
		if i > 20_000 {
			t.Fatalf("the journal is not recycled; it waits for %+v", r.store.journal.recycler.waiting)
		}
		if busy.log.unsynced < directBytesMin/2 { // a backlog would bypass the journal
			_ = busy.tryAppend(1, 50<<10, core.DurabilitySync)
		}
		r.turn()
	}
}
