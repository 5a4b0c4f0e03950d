package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// wideFixture returns a store with n active logs, each with one durable batch.
func wideFixture(t fixtureT, n int, change func(*storeFixtureOptions)) (*fixture, []*storeFixtureOwner) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.store.RetainNanos = retainNanosDefault
		if change != nil {
			change(o)
		}
	})
	ids := make([]core.PartitionID, n)
	for i := range ids {
		ids[i] = core.PartitionIDFirst + core.PartitionID(i)
	}
	owners := r.serve(ids...)
	for _, o := range owners {
		o.append(1, 10)
	}
	r.settle()
	r.tick(roundNanos)
	return r, owners
}

func TestTickVisitsEachLogOncePerRound(t *testing.T) {
	for _, step := range []int64{200e3, 1e6, 20e6} {
		r, owners := wideFixture(t, 1000, nil)
		visits := make([]int, len(owners))
		for range 3 * int64(roundNanos) / step {
			for _, o := range owners {
				o.log.retention.swept = false // a visit sets it
			}
			r.clock.advance(step)
			r.store.Tick(r.clock.mono)
			for i, o := range owners {
				if o.log.retention.swept {
					visits[i]++
				}
			}
		}
		for i, n := range visits {
			if n != 3 {
				t.Fatalf("with a tick every %d ns, log %d was visited %d times in 300 ms, want 3", step, i, n)
			}
		}
	}
}

func TestFlushIntervalIsExactAmongManyUnsyncedLogs(t *testing.T) {
	r, owners := wideFixture(t, 1000, func(o *storeFixtureOptions) { o.log.Durability = core.DurabilityNone })
	short := LogOptions{Durability: core.DurabilityBatch, FlushNanos: 5e6}
	long := LogOptions{Durability: core.DurabilityBatch, FlushNanos: 60e9}
	o := owners[500]
	for _, lowered := range []bool{false, true} {
		r.store.SetOptions(o.log, long)
		if !lowered {
			r.store.SetOptions(o.log, short)
		}
		r.settle()
		for _, other := range owners[:500] {
			other.append(1, 10)
		}
		r.tick(roundNanos)
		o.append(1, 10)
		r.tick(4e6)
		if o.log.UnsyncedBytes() == 0 {
			t.Fatalf("lowered %v: the log was synced after 4 ms, before flush.ms", lowered)
		}
		if lowered {
			r.store.SetOptions(o.log, short)
		}
		r.tick(1e6)
		if n := o.log.UnsyncedBytes(); n != 0 {
			t.Fatalf("lowered %v: %d bytes are unsynced after flush.ms, want none", lowered, n)
		}
	}
}

func TestStateFileDoesNotWaitForTheRound(t *testing.T) {
	r, owners := wideFixture(t, 1000, func(o *storeFixtureOptions) { o.store.StateBytes = 8 << 10 })
	owners[700].append(1, 8<<10)
	r.tick(0)
	if n := r.store.Stats().StatesWritten; n != 1 {
		t.Fatalf("%d state files were written after one tick, want 1", n)
	}
}

func TestRetentionRunsWithinItsInterval(t *testing.T) {
	r, owners := wideFixture(t, 730, nil)
	r.tick(roundNanos)
	due, checkedAt := make([]int64, len(owners)), make([]int64, len(owners))
	for range 2500 {
		owners[0].append(1, 10) // keeps the store from going quiet
		r.tick(1e6)
		for i, o := range owners {
			if o.log.retention.at != due[i] {
				due[i], checkedAt[i] = o.log.retention.at, r.clock.mono
			}
			if gap := r.clock.mono - checkedAt[i]; gap > retainNanosDefault {
				t.Fatalf("log %d had no retention check for %d ns, want at most a second", i, gap)
			}
		}
	}
}

// BenchmarkTick reports the cost of one millisecond's tick on a busy shard with 1,000 logs.
func BenchmarkTick(b *testing.B) {
	r, owners := wideFixture(b, 1000, func(o *storeFixtureOptions) { o.store.IdleNanos = 1 << 60 })
	for b.Loop() {
		r.clock.advance(1e6)
		r.store.logs.activate(owners[0].log)
		r.store.Tick(r.clock.mono)
	}
}
