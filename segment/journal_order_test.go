package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// batchFixture returns a store whose logs are fsynced only when the test requests it.
func batchFixture(t *testing.T, ids ...core.PartitionID) (*fixture, []*storeFixtureOwner) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log = LogOptions{Durability: core.DurabilityBatch, FlushNanos: 1e18, FlushBytes: 1 << 40}
	})
	owners := r.serve(ids...)
	for _, o := range owners {
		o.append(1, 10) // opens the term, which is synced
	}
	r.settle()
	return r, owners
}

func (o *storeFixtureOwner) appendAt(level core.Durability, count, size int) {
	o.fixture.t.Helper()
	if err := o.tryAppend(count, size, level); err != nil {
		o.fixture.t.Fatal(err)
	}
}

// A group that needs a sync waits for those before it: its sync must cover them.
func TestSyncGroupsWaitForUnsyncedOnes(t *testing.T) {
	r, owners := batchFixture(t, 16)
	o, j := owners[0], r.store.journal
	slow := r.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "*.jnl", Action: mem.FaultDelay,
		Delay: 20})
	o.append(1, 10)
	r.turn()
	sequence := j.sequence
	o.appendAt(core.DurabilitySync, 1, 10)
	for range 10 {
		r.turn()
		if j.inFlight != 1 || j.sequence != sequence {
			t.Fatalf("%d groups in flight, the last is %d: one was issued beside %d", j.inFlight,
				j.sequence, sequence)
		}
	}
	if slow.Hits() != 1 {
		t.Fatal("the group before was not held back")
	}
	r.settle()
	r.until("the ack", func() bool { return o.log.DurableOffset() == o.log.EndOffset() })
}

// While an fsync is in flight, the next group keeps accumulating frames and is not written, even if
// it needs no fsync itself. If it were written, it could be recorded as synced although that fsync
// did not cover it.
func TestNoWriteIsIssuedDuringAnFsync(t *testing.T) {
	r, owners := batchFixture(t, 16)
	o, j := owners[0], r.store.journal
	slow := r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "*.jnl", Action: mem.FaultDelay,
		Delay: 20})
	o.appendAt(core.DurabilitySync, 1, 10)
	r.turn()
	sequence := j.sequence
	for range 10 {
		o.append(1, 10)
		r.turn()
		if j.sequence != sequence {
			t.Fatalf("group %d was issued beside the sync of %d", j.sequence, sequence)
		}
	}
	if slow.Hits() != 1 {
		t.Fatal("the sync was not held back")
	}
	r.until("the writes", func() bool { return o.log.WrittenOffset() == o.log.EndOffset() })
}

// The next group is issued in the turn in which the current one completes, so that the disk does not sit
// idle. It includes that turn's frames, and records the current group as synced.
func TestNextGroupIsIssuedAtTheEndOfTheTurn(t *testing.T) {
	r, owners := batchFixture(t, 16)
	o, j := owners[0], r.store.journal
	r.fs.Inject(&mem.Fault{Kind: core.DiskSync, Path: "*.jnl", Action: mem.FaultDelay, Delay: 5})
	o.appendAt(core.DurabilitySync, 1, 10)
	r.turn()
	first, end := j.sequence, o.log.EndOffset()
	o.appendAt(core.DurabilitySync, 1, 10)
	r.until("the first ack", func() bool { return o.log.DurableOffset() == end })
	o.appendAt(core.DurabilitySync, 1, 10)
	r.store.Flush(r.clock.mono)
	if j.sequence != first+1 || j.inFlight != 1 || j.synced != first {
		t.Errorf("group %d is durable, %d is the last one issued, %d in flight, up to %d synced",
			first, j.sequence, j.inFlight, j.synced)
	}
	r.until("the acks", func() bool { return o.log.DurableOffset() == o.log.EndOffset() })
	if j.sequence != first+1 {
		t.Errorf("the last two batches took %d groups, want 1", j.sequence-first)
	}
}

// The journal rotates only after the current file is synced. Otherwise, a group in the new file
// could be acked as durable while a power failure could still lose its predecessors.
func TestJournalRollSyncsTheFileBefore(t *testing.T) {
	r, owners := batchFixture(t, 16, 17)
	plain, acked := owners[0], owners[1]
	j := r.store.journal
	for rolls := 0; rolls < 3; {
		before := j.current
		plain.append(4, 1000)
		r.turn()
		if j.current == before {
			continue
		}
		rolls++
		acked.appendAt(core.DurabilitySync, 1, 10)
		r.until("the ack", func() bool {
			return acked.log.DurableOffset() == acked.log.EndOffset()
		})
		want := []core.Offset{plain.log.DurableOffset(), acked.log.DurableOffset()}
		c := *r
		c.ops, c.fs = nil, r.fs.Crash(1, dropAll)
		c.start()
		if c.store.stats.JournalCorruptions > 0 {
			t.Fatalf("roll %d: the journal is damaged after a power cut", rolls)
		}
		for k, o := range c.reopen(16, 17) {
			if o.log.EndOffset() < want[k] || len(o.log.CorruptRanges()) > 0 {
				t.Fatalf("roll %d: partition %d ends at %d, %d was durable; damaged %+v", rolls,
					o.id, o.log.EndOffset(), want[k], o.log.CorruptRanges())
			}
		}
	}
}

// Two unsynced groups in flight may complete out of order. Replay stops at the first gap, so the
// later one does not count until the earlier one completes: a batch reported as written must
// survive kill -9.
func TestJournalGroupsCountInOrder(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.log.Durability = core.DurabilityBatch })
	owners := r.serve(16, 17)
	for _, o := range owners {
		o.append(1, 10)
	}
	r.settle()
	slow := r.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "layout-*", Action: mem.FaultDelay,
		Delay: 50})
	owners[0].append(1, 100)
	r.store.Flush(r.clock.mono)
	owners[1].append(1, 100)
	for range 20 {
		r.turn()
	}
	if slow.Hits() != 1 || r.driver.Pending() != 1 {
		t.Fatalf("%d delays, %d operations pending: one group should have overtaken the other",
			slow.Hits(), r.driver.Pending())
	}
	if got := owners[1].log.WrittenOffset(); got != 1 {
		t.Errorf("the later group counts as written before the earlier one: offset %d", got)
	}
	for seed := range uint64(8) {
		c := *r
		c.ops = nil
		c.fs = r.fs.Kill(seed)
		c.start()
		for _, o := range owners {
			if got := c.open(o.id).log.EndOffset(); got < o.log.WrittenOffset() {
				t.Fatalf("seed %d: partition %d ends at %d, %d was written", seed, o.id, got,
					o.log.WrittenOffset())
			}
		}
	}
	r.settle()
	for _, o := range owners {
		if got := o.log.WrittenOffset(); got != 2 {
			t.Errorf("partition %d: written up to %d after both ended", o.id, got)
		}
	}
}
