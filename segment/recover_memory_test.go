package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// The frames are so small that no limit in bytes is reached.
func TestRecoveryListsOnlyAsManyFramesAsFitInMemory(t *testing.T) {
	const logs, recoveryBytes = 8, 256 << 10
	r, owners := wideFixture(t, logs, func(o *storeFixtureOptions) {
		o.store.RecoveryBytes = recoveryBytes
		o.dataDir.JournalBytes *= 2
	})
	for round := 1; round <= 1500; round++ {
		for _, o := range owners {
			o.append(1, 10)
		}
		if r.settle(); round%10 == 0 {
			r.tick(roundNanos)
		}
		if round%125 != 0 {
			continue
		}
		after := r.branch(r.fs.Crash(uint64(round), mem.CrashOptions{}))
		if got := after.store.journal.replayBytes(); got > recoveryBytes/2 {
			t.Fatalf("round %d: the journal's replay takes %d bytes, want at most %d", round, got, recoveryBytes/2)
		}
		var list []LogRequest
		for _, o := range owners {
			list = append(list, LogRequest{Identity: fixtureIdentity(o.id), Options: r.options.log,
				Owner: &storeFixtureOwner{fixture: after, id: o.id}})
		}
		for rest, frames := list, uint64(0); len(rest) > 0; {
			rest = rest[after.store.openSome(rest):]
			before := frames
			// A snapshot is taken at the next tick, which is up to 10 rounds late.
			if frames = after.store.Stats().RecoveredFrames; (frames-before-10)*logFrameCost > recoveryBytes/2 && frames > before+10 {
				t.Fatalf("round %d: %d frames were listed at once", round, frames-before)
			}
		}
		for i, q := range list {
			if got := q.Owner.(*storeFixtureOwner).sum; q.Err != nil || got != owners[i].sum ||
				q.Log.EndOffset() != owners[i].log.EndOffset() {
				t.Fatalf("round %d: log %d recovered state %x, want %x: %v", round, i, got, owners[i].sum, q.Err)
			}
		}
	}
	r.verify()
}

func TestAppendsWaitWhileTheJournalHasTooManyFramesToReplay(t *testing.T) {
	const recoveryBytes = 256 << 10
	r, owners := wideFixture(t, 1, func(o *storeFixtureOptions) {
		o.store.RecoveryBytes = recoveryBytes
		o.dataDir.JournalBytes *= 4
	})
	o, j := owners[0], r.store.journal
	slow := r.fs.Inject(&mem.Fault{Path: "topics/*", Action: mem.FaultDelay, Delay: 3000, Count: -1})
	for range 2500 {
		_ = o.tryAppend(1, 200, core.DurabilitySync) // busy once enough frames wait
		r.turn()
		if got := j.replayBytes(); got > recoveryBytes/2+recoveryBytes/64 {
			t.Fatalf("the journal's replay takes %d bytes, want about %d at most", got, recoveryBytes/2)
		}
	}
	if slow.Hits() == 0 || !j.awaitsRecycling() {
		t.Fatal("recycling was not delayed")
	}
	r.fs.ClearFaults()
	r.until("all frames are durable", func() bool { return o.log.DurableOffset() == o.log.EndOffset() })
	r.settle()
	r.verify()
}

func TestShrinkingIndexesRollsOnlyLargeSegments(t *testing.T) {
	r, owners := wideFixture(t, 2, func(o *storeFixtureOptions) { o.store.ScrubNanos = -1 }) // it would pin the index
	large, small := owners[0], owners[1]
	for range shrunkIndexEntriesMin + 1 {
		large.append(1, core.IndexIntervalBytes)
		r.settle()
	}
	small.append(1, core.IndexIntervalBytes)
	before := large.log.MemoryBytes()
	for _, bytesMax := range []int{before + 10<<10, 0, 0} {
		r.store.ShrinkIndexes(bytesMax)
		for _, o := range owners {
			o.append(1, core.IndexIntervalBytes)
			r.settle()
		}
		if r.tick(2 * shrunkIndexIdle); bytesMax > 0 && len(large.log.segments) != 1 {
			t.Fatal("a segment was rolled although its index fits")
		}
	}
	if got := large.log.MemoryBytes(); got > before/3 || len(small.log.segments) != 1 {
		t.Errorf("the large log has %d of %d bytes, and the small one %d segments", got, before, len(small.log.segments))
	}
	r.verify()
}

type limitedSlabs struct{ core.SlabSource }

func (limitedSlabs) Excess() int64 { return 1 << 20 }

func TestTheCacheShrinksWhileItsArenaIsLimited(t *testing.T) {
	r, owners := wideFixture(t, 1, nil)
	owners[0].append(1, 10)
	r.settle()
	for _, limited := range []bool{false, true} {
		if limited {
			r.store.ports.Slabs = limitedSlabs{r.store.ports.Slabs}
		}
		for range 3 {
			r.tick(1e6)
			r.settle()
		}
		if chunks := owners[0].log.chunks.len(); (chunks == 0) != limited {
			t.Errorf("%d chunks are cached, want none only if the arena is limited (%v)", chunks, limited)
		}
	}
}
