package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// scarceSlabs allocates from a pool that is low on memory.
type scarceSlabs struct{ core.HeapSlabs }

func (s scarceSlabs) Get(n int) *core.Slab {
	return core.NewSlab(s.HeapSlabs.Get(n).Bytes, s).Issue()
}
func (scarceSlabs) Scarce() bool { return true }

// A topic with durability none keeps accepting data while the disk is stalled, until it hits one of
// the burst limits. It does not starve other topics, and shutdown writes all of its data.
func TestBurstIsBounded(t *testing.T) {
	const cache, burst, batch = 2 << 20, 40 << 20, 250 << 10
	for name, c := range map[string]struct {
		change      func(*fixture, *storeFixtureOwner)
		nanos       int64 // between two batches
		least, most int64
	}{
		"by memory":           {func(*fixture, *storeFixtureOwner) {}, 0, burst * 9 / 10, burst + 2*cache},
		"by the disk's speed": {func(*fixture, *storeFixtureOwner) {}, 1e6, cache, 3 * cache},
		"by the disk's room": {func(r *fixture,
			_ *storeFixtureOwner) {
			r.store.segmentBytesLimit = burstFreeShare * 8 << 20
		}, 0,
			8 << 20, 8<<20 + 3*cache},
		"by its arena": {func(r *fixture, _ *storeFixtureOwner) { r.options.slabs = scarceSlabs{} }, 0, batch,
			cache},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(t, func(o *storeFixtureOptions) {
				o.log.Durability = core.DurabilityNone
				o.store.CacheBytes, o.store.BurstBytes, o.store.BurstNanos = cache, burst, 5e9
			})
			owners := r.serve(1, 2)
			o := owners[0]
			o.append(1, 100)
			r.tick(1)
			c.change(r, o)
			for o.tryAppend(1, batch, core.DurabilityNone) == nil && o.log.unsynced < 2*burst {
				r.clock.advance(c.nanos)
				r.store.mono = r.clock.mono
			}
			if ahead := o.log.unsynced; ahead < c.least || ahead > c.most {
				t.Errorf("%d bytes are at risk, want %d to %d", ahead, c.least, c.most)
			}
			if c.least > logDirtyBytesMax {
				if err := owners[1].tryAppend(1, 100, core.DurabilitySync); err != nil {
					t.Errorf("another log beside the burst: %v", err)
				}
			}
			end := o.log.EndOffset()
			store := r.store
			r.stop()
			if left := store.tails.cache.burst.total(); left != 0 {
				t.Errorf("%d bytes count as a burst when all is written", left)
			}
			r.start()
			if got := r.open(1).log.EndOffset(); got != end {
				t.Errorf("the log ends at %d after a stop, want %d", got, end)
			}
		})
	}
}

// burstRun simulates a producer that tries to send one batch per millisecond to a slow disk.
type burstRun struct {
	*storeFixtureOwner
	steps int
}

// run simulates the producer for millis milliseconds. The disk makes progress every turnEvery
// milliseconds, or never if turnEvery is 0. It returns the longest time during which no batch was
// accepted.
func (b *burstRun) run(millis, turnEvery int) (longest int) {
	r, waited := b.fixture, 0
	for range millis {
		r.clock.advance(1e6)
		r.store.mono = r.clock.mono
		if waited++; b.tryAppend(1, core.DirectWriteBytesMin, core.DurabilityNone) == nil {
			waited = 0
		}
		longest = max(longest, waited)
		if b.steps++; turnEvery > 0 && b.steps%turnEvery == 0 {
			r.turn()
		}
	}
	return longest
}

// The burst limit tracks the disk's throughput. When the throughput drops, producers slow down but
// do not stall.
func TestBurstSlowsProducersEvenly(t *testing.T) {
	long(t)
	const burstMillis, fast, slow = 500, 12, 60
	begin := func(t *testing.T) *burstRun {
		r := newFixture(t, func(o *storeFixtureOptions) {
			o.log.Durability, o.log.SegmentBytes = core.DurabilityNone, 1<<30
			o.store.CacheBytes, o.store.BurstBytes = 4<<20, 1<<30
			o.store.BurstNanos = burstMillis * 1e6
		})
		b := &burstRun{storeFixtureOwner: r.serve(1)[0]}
		b.append(1, 100)
		// Throughput in the distant past must not affect the current limit.
		r.store.stats.SegmentBytes += 1 << 40
		for range 60 {
			r.tick(burstMillis * 1e6)
		}
		r.store.segmentBytesLimit = 1 << 50
		return b
	}
	t.Run("a disk that slows down", func(t *testing.T) {
		b := begin(t)
		b.run(4*burstMillis, fast)
		before := b.fixture.store.tails.cache.burst.bytes
		if most := int64(burstMillis / fast * writerChunksMax * (128 << 10)); before > most {
			t.Errorf("the burst holds %d bytes, the disk writes %d in its time", before, most)
		}
		if longest := b.run(10*burstMillis, slow); longest > 3*slow {
			t.Errorf("no batch was taken for %d ms; the disk wrote every %d ms", longest, slow)
		}
		if held := b.fixture.store.tails.cache.burst.bytes; held > before/2 {
			t.Errorf("the burst holds %d bytes, and %d at five times the speed", held, before)
		}
	})
	for name, every := range map[string]int{"is behind": fast, "keeps up": 1} {
		t.Run("a pause of a disk that "+name, func(t *testing.T) {
			b := begin(t)
			b.run(2*burstMillis, every)
			if longest := b.run(burstMillis/5, 0); longest > burstMillis/15 {
				t.Errorf("no batch was taken for %d ms of a pause of %d", longest, burstMillis/5)
			}
		})
	}
}

// A producer that pauses does not accumulate credit for everything it could have sent meanwhile.
func TestPausedProducerAccumulatesLittleCredit(t *testing.T) {
	s := &environment{mono: 1e9, options: Options{BurstNanos: 5e9}}
	s.stats.SegmentBytes = 1 << 30
	b := burst{bytes: 3 << 30}
	if b.refill(s, 1<<40); b.credit != burstCreditMax {
		t.Errorf("a second has earned %d bytes, want %d", b.credit, burstCreditMax)
	}
}

func TestOnlyNoneTopicsLinger(t *testing.T) {
	for level, want := range map[core.Durability]uint64{
		core.DurabilityNone: 1, core.DurabilityBatch: 10, core.DurabilitySync: 10,
	} {
		r := newFixture(t, func(o *storeFixtureOptions) { o.log.Durability, o.store.LingerNanos = level, 2e6 })
		o := r.serve(1)[0]
		o.append(1, 100)
		r.settle()
		before := r.store.stats.JournalGroups
		for range 10 {
			o.append(1, 100)
			r.turn()
			r.until("the write", func() bool { return r.driver.Pending() == 0 })
		}
		r.tick(2e6)
		if got := r.store.stats.JournalGroups - before; got != want || o.log.written != 11 {
			t.Errorf("%v: %d groups hold %d of 11 records, want %d groups", level, got,
				o.log.written, want)
		}
		o.check(0)
		o.append(1, 100)
		r.until("the write, which a reader waits for", func() bool { return o.log.written == 12 })
	}
}

func TestIdleNoneLogIsSyncedAndThenQuiet(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.log.Durability = core.DurabilityNone })
	o := r.serve(1)[0]
	for range 3 {
		o.append(1, 250<<10)
		r.settle()
	}
	if o.log.unsynced == 0 {
		t.Fatal("nothing is at risk")
	}
	for range 3 {
		r.tick(r.store.options.IdleNanos)
	}
	if held := r.store.tails.cache.bytes; o.log.unsynced != 0 || held != 0 {
		t.Errorf("%d bytes are at risk, %d in memory", o.log.unsynced, held)
	}
}

// A burst keeps the cache under constant pressure. That pressure must not cause an fsync after
// every chain (a sequence of writes submitted to the disk together).
func TestBurstIsNotSyncedChainByChain(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log.Durability, o.log.FlushBytes, o.log.SegmentBytes = core.DurabilityNone, 8<<20, 1<<30
		o.store.CacheBytes, o.store.BurstBytes, o.store.BurstNanos = 32<<20, 64<<20, 5e9
	})
	o := r.serve(1)[0]
	o.append(1, 100)
	r.tick(1)
	for range 160 {
		o.append(1, 250<<10)
	}
	before := r.store.stats.SegmentSyncs
	r.store.logs.requestFlush(o.log, o.log.index)
	r.settle()
	if syncs := r.store.stats.SegmentSyncs - before; syncs > 8 ||
		o.log.sealed.Index != o.log.index {
		t.Errorf("%d syncs have sealed %d of %d frames", syncs, o.log.sealed.Index, o.log.index)
	}
}

// During a burst, writes in flight to a slow disk must not fill a small cache and block all other
// logs. Even after an fsync, evicting the synced chunks takes a few event loop iterations.
func TestBurstLeavesASmallCacheToOthers(t *testing.T) {
	long(t)
	const turns, diskEvery = 400, 30
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log.Durability, o.log.SegmentBytes = core.DurabilityNone, 1<<30
		o.store.CacheBytes, o.store.BurstBytes, o.store.BurstNanos = 8<<20, 64<<20, 5e9
	})
	owners := r.serve(1, 2, 3, 4, 5, 6, 7, 8, 9)
	for _, o := range owners {
		o.append(1, 100)
	}
	r.settle()
	r.store.segmentBytesLimit = 1 << 50
	rejected := 0
	for turn := range turns {
		r.clock.advance(1e6)
		r.store.Flush(r.clock.mono)
		for _, o := range owners[1:] {
			_ = o.tryAppend(1, 250<<10, core.DurabilityNone) // throttling is expected
		}
		if owners[0].tryAppend(1, 100, core.DurabilitySync) != nil {
			rejected++
		}
		if turn%diskEvery == 0 {
			r.turn()
		}
	}
	if held := r.store.tails.cache.burst.total(); rejected > turns/20 || held < 16<<20 {
		t.Errorf("the other log waited in %d of %d turns, beside a burst of %d bytes", rejected,
			turns, held)
	}
}
