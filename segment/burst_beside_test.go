package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// burstFixture returns a fixture with two logs. One has durability none and has buffered as much
// unwritten data as the burst limit allows.
func burstFixture(t *testing.T, batch int, change func(*storeFixtureOptions)) (r *fixture, ahead, other *storeFixtureOwner) {
	r = newFixture(t, func(o *storeFixtureOptions) {
		o.log.Durability = core.DurabilityNone
		o.store.CacheBytes, o.store.BurstBytes, o.store.BurstNanos = 2<<20, 24<<20, 5e9
		if change != nil {
			change(o)
		}
	})
	owners := r.serve(1, 2)
	for _, o := range owners {
		o.append(1, 100)
	}
	r.tick(1)
	for owners[0].tryAppend(1, batch, core.DurabilityNone) == nil {
	}
	return r, owners[0], owners[1]
}

// A log that has buffered as much unwritten data as the burst limit allows does not keep other logs
// out of the cache or the journal.
func TestSyncBatchIsNotBlockedByABurst(t *testing.T) {
	r, _, other := burstFixture(t, 10<<10, nil)
	for range 4 {
		if err := other.tryAppend(1, 30<<10, core.DurabilitySync); err != nil {
			t.Fatal(err)
		}
	}
	if r.turn(); other.log.placed != other.log.index {
		t.Error("the journal's next group has only the burst")
	}
}

func TestEvictionSkipsUnwrittenBurstData(t *testing.T) {
	r, ahead, other := burstFixture(t, 250<<10, nil)
	ahead.log.writing.retryAt = r.clock.mono + 1 // simulate slow writes
	for i := range 40 {
		if err := other.tryAppend(1, 250<<10, core.DurabilitySync); err != nil {
			t.Fatalf("batch %d: %v", i, err)
		}
		r.settle()
	}
}

// Shutdown completes even when the journal is full and can free space only after a slow disk has
// written the journaled data to the segment.
func TestShutdownWritesABurstToASlowDisk(t *testing.T) {
	r, ahead, _ := burstFixture(t, 10<<10, func(o *storeFixtureOptions) {
		o.driver.LatencyMin, o.driver.LatencyMax = 2, 2
	})
	end := ahead.log.EndOffset()
	r.store.Stop()
	r.until("the stop", func() bool {
		r.clock.advance(stopStuckNanos / 4)
		r.store.Tick(r.clock.mono)
		return r.store.Stopped()
	})
	if got := ahead.log.durable; got != end {
		t.Errorf("%d of %d records are durable: %v", got, end, ahead.rollErr)
	}
}

func TestShardsShareRoomForBursts(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.dataDir = smallDir(4) })
	r.serve()
	r.tick(1)
	if room, free := r.store.segmentBytesLimit, r.store.space.free; room == 0 || room > free/4 {
		t.Errorf("one of four shards counts on %d of %d free bytes", room, free)
	}
}
