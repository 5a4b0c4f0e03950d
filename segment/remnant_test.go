package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// When part of a write is rolled back, a stale but intact frame can remain in the same disk block
// as the last valid frame. That block is durable and is never rewritten. A segment scan must stop
// before the stale frame, because a newer frame has reused its index and offset.
func TestRolledBackFrameIsNotRead(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.IdleNanos = 1e9 })
	o := r.serve(16)[0]
	o.append(1, 130<<10)
	r.settle()
	for range 3 {
		r.tick(2e9)
	}
	o.append(1, 100) // goes to the journal
	r.settle()
	r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "topics/*.log"}) // the write succeeds
	// This small batch is written directly to the segment, together with the large one after it.
	o.append(1, 100)
	o.append(1, 130<<10)
	r.until("the roll back", func() bool { return len(o.rolled) == 1 })
	kept := len(o.history)
	if kept != 2 {
		t.Fatalf("%d batches are left, this is about 2 of 4", kept)
	}
	o.append(1, 101)
	o.append(1, 102)
	r.settle()
	history := o.history

	// The process is killed before the next segment is created.
	r.kill(0)
	o = r.open(16)
	r.store.Start()
	if len(o.log.segments) != 1 || o.log.segments[0].lastIndex >= o.log.index {
		t.Fatalf("%d segments; this is about frames that only the journal holds, behind a segment's end",
			len(o.log.segments))
	}
	o.history = history
	o.check(0)
	for range 5 { // and once they have a segment
		r.tick(2e9)
	}
	if o.log.chunks.len() > 0 || len(o.log.segments) != 2 {
		t.Fatalf("%d chunks in memory, %d segments: this is about reading from the disk",
			o.log.chunks.len(), len(o.log.segments))
	}
	o.check(0)
	for _, b := range o.history {
		if got := r.lookup(o.log, batchTimestamp(b)); got.Offset != b.base {
			t.Fatalf("the record at %d is found at %d", b.base, got.Offset)
		}
	}
	g := o.log.segments[0]
	_ = r.fs.Remove(g.stem() + format.IndexExtension)
	var sc format.Scanner
	x, _, err := format.OpenIndex(r.fs, g.stem(), &g.header, g.end(), false, &sc)
	if err != nil || x.LastIndex != g.lastIndex {
		t.Fatalf("%s ends at index %d, and its index at %d (%v)", g.path, g.lastIndex, x.LastIndex,
			err)
	}
	r.verify()
}
