package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Each log stays far below StateBytes, so only the shard's budget causes state files.
func TestRecoveryReadsAtMostTheShardBudget(t *testing.T) {
	const logs, rounds, stateBytes = 200, 60, 256 << 10
	const budget = stateBudgetLogs * stateBytes
	r, owners := wideFixture(t, logs, func(o *storeFixtureOptions) { o.store.StateBytes = stateBytes })
	batch := makeBatch(1, 2<<10, 1000, 1)
	for round := 1; round <= rounds; round++ {
		for i, o := range owners {
			if err := o.tryAppendBatch(batch, 1, core.DurabilitySync); err != nil {
				t.Fatal(err)
			}
			if i%20 == 19 {
				r.tick(1e6)
			}
		}
		if round%20 != 0 {
			continue
		}
		after := r.branch(r.fs.Crash(uint64(round), mem.CrashOptions{}))
		for _, o := range owners {
			if got := after.open(o.id); got.sum != o.sum {
				t.Fatalf("round %d: log %d recovered state %x, want %x", round, o.id, got.sum, o.sum)
			}
		}
		got := after.store.Stats().RecoveredBytes
		t.Logf("round %d: recovery read %d of %d bytes", round, got, r.store.Stats().AppendBytes)
		// The budget counts batches, and recovery also reads their frame headers.
		if most := uint64(budget / len(batch) * (len(batch) + format.FrameHeaderBytes)); got > most {
			t.Fatalf("round %d: recovery read %d bytes, want at most %d", round, got, most)
		}
	}
	// An even share of the budget per state would give this many.
	if st := r.store.Stats(); st.StatesWritten > st.AppendBytes/(budget/logs) {
		t.Errorf("%d state files for %d bytes, want at most %d", st.StatesWritten, st.AppendBytes,
			st.AppendBytes/(budget/logs))
	}
}

// Logs that are no longer written must not keep the budget from those that are.
func TestIdleAndDroppedLogsReturnTheirStateBudget(t *testing.T) {
	r, owners := wideFixture(t, 2, func(o *storeFixtureOptions) {
		o.store.StateBytes, o.store.CacheBytes = 1<<20, 1
	})
	idle, dropped := owners[0], owners[1]
	for _, o := range owners {
		o.append(1, 200<<10)
		r.settle()
		r.store.logs.requestFlush(o.log, o.log.LastIndex())
		r.settle()
	}
	if idle.log.chunks.len() != 0 || r.store.snapshots.charged < 400<<10 {
		t.Fatalf("%d chunks are cached and %d bytes charged, want none and 400 KiB",
			idle.log.chunks.len(), r.store.snapshots.charged)
	}
	r.store.DropLog(dropped.log, nil)
	r.tick(idleNanosDefault)
	if n := r.store.snapshots.charged; n != 0 {
		t.Fatalf("%d bytes are still charged, want none", n)
	}
	r.verify()
	r.crash(1, mem.CrashOptions{})
	got := r.open(idle.id)
	if n := r.store.Stats().RecoveredBytes; n != 0 || got.sum != idle.sum ||
		got.log.EndOffset() != idle.log.EndOffset() {
		t.Fatalf("recovery read %d bytes and found state %x at offset %d, want 0 bytes and %x at %d",
			n, got.sum, got.log.EndOffset(), idle.sum, idle.log.EndOffset())
	}
}
