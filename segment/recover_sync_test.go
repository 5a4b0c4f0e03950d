package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// Recovery reports everything it accepts as durable, so it has to fsync it: kill -9 leaves unsynced
// data in the page cache. Each test kills the process, opens the log, and immediately simulates a
// power failure.
func acceptedIsDurable(t *testing.T, r *fixture, end core.Offset) {
	t.Helper()
	c := r.branch(r.fs.Kill(1))
	o := c.open(16)
	durable := o.log.DurableOffset()
	if durable != end {
		t.Fatalf("after a kill the log ends at %d, want %d", durable, end)
	}
	c.crash(1, dropAll)
	o = c.open(16)
	if o.log.EndOffset() < durable || len(o.log.CorruptRanges()) > 0 {
		t.Fatalf("the log ends at %d after a power cut, %d was called durable; damaged: %+v",
			o.log.EndOffset(), durable, o.log.CorruptRanges())
	}
}

func TestAcceptedJournalIsSyncedBeforeServing(t *testing.T) {
	r, owners := batchFixture(t, 16)
	o := owners[0]
	for range 3 {
		o.append(2, 100)
		r.settle()
	}
	if o.log.DurableOffset() == o.log.EndOffset() {
		t.Fatal("a batch topic is synced at once")
	}
	acceptedIsDurable(t, r, o.log.EndOffset())
}

func TestAcceptedSegmentsAreSyncedBeforeServing(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log = LogOptions{Durability: core.DurabilityBatch, FlushNanos: 1e18, FlushBytes: 1 << 40,
			SegmentBytes: 1 << 20}
	})
	o := r.serve(16)[0]
	o.append(1, 100<<10)
	r.settle() // the segment now exists, so the next batch bypasses the journal
	frames := r.store.stats.DirectFrames
	o.append(1, 100<<10)
	r.settle()
	if r.store.stats.DirectFrames != frames+1 {
		t.Fatal("the journal has the batch too")
	}
	if o.log.DurableOffset() == o.log.EndOffset() || o.log.WrittenOffset() != o.log.EndOffset() {
		t.Fatalf("durable %d, written %d, end %d", o.log.DurableOffset(), o.log.WrittenOffset(),
			o.log.EndOffset())
	}
	acceptedIsDurable(t, r, o.log.EndOffset())
}
