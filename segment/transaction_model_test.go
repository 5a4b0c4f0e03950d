package segment

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// Reads and lookups agree with the model, whatever happens to the log in between.
func TestCommittedReadsMatchAModel(t *testing.T) {
	seeds := uint64(60)
	if testing.Short() {
		seeds = 12
	}
	var total Stats
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runTransactionModel(t, seed, &total) })
	}
	if total.CompactRemoved == 0 || total.IndexesRebuilt == 0 || total.Copies == 0 || total.SegmentsRemoved == 0 {
		t.Errorf("the runs compacted %d records, rebuilt %d indexes, made %d copies and removed %d segments; want some of each",
			total.CompactRemoved, total.IndexesRebuilt, total.Copies, total.SegmentsRemoved)
	}
}

func runTransactionModel(t *testing.T, seed uint64, total *Stats) {
	random := rand.New(rand.NewPCG(seed, 5))
	dropsTombstones := seed%4 == 3
	x := newTransactionLog(t, 1+random.IntN(3), func(o *storeFixtureOptions) {
		tinySegments(o)
		o.log.Compact, o.store.FlushBytes = seed%2 == 1, 1<<10<<random.IntN(5)
		o.log.SegmentBytes = 12 << 10 << random.IntN(2)
		if dropsTombstones {
			o.log.TombstoneNanos = 1
		}
	})
	count := func() { // the store is about to be replaced
		s := &x.store.stats
		total.CompactRemoved += s.CompactRemoved
		total.IndexesRebuilt += s.IndexesRebuilt
		total.Copies += s.Copies
		total.SegmentsRemoved += s.SegmentsRemoved
	}
	write := func(add func(core.ProducerID, int64, int, ...string), producer core.ProducerID) {
		keys := make([]string, 1+random.IntN(3))
		for i := range keys {
			keys[i] = fmt.Sprint(random.IntN(20))
		}
		size := 10 << random.IntN(9)
		if size < 40 && dropsTombstones {
			size = tombstones
		}
		add(producer, 1+random.Int64N(1000), size, keys...)
	}
	for range 5 { // as releases 0.1 and 0.2 allowed
		write(x.put, producerID(random.IntN(4)))
	}
	x.end(0, true)
	for range 400 {
		switch producer, n := producerID(random.IntN(4)), random.IntN(100); {
		case n < 40:
			write(x.send, producer)
		case n < 50:
			write(x.put, 0)
		case n < 78:
			x.end(producer, random.IntN(2) == 0)
			x.tick(1e6)
		case n < 84:
			x.sync()
			x.tick(compactNanosDefault)
		case n < 85:
			x.sync()
			if err := x.store.Trim(x.log, x.log.start+core.Offset(random.Int64N(int64(x.log.end-x.log.start)/2+1))); err != nil {
				t.Fatal(err)
			}
			x.sync()
		case n < 87:
			count()
			x.reboot(random.IntN(2) == 0, func() {
				if random.IntN(2) == 0 {
					x.removeIndexes()
				}
			})
		case n < 88 && !dropsTombstones: // a copy must take less time than tombstones are kept
			x.sync()
			count()
			x = x.copy(8<<10, func() { x.tick(random.Int64N(compactNanosDefault)) })
			x.takeOver()
		case x.log.start < x.stable:
			x.check(x.log.start+core.Offset(random.Int64N(int64(x.stable-x.log.start))), 100<<random.IntN(12))
			checkLookups(x, 1+random.Int64N(1000))
		}
	}
	x.sync()
	x.checkAll()
	count()
	x.stop()
	x.verify()
}

func checkLookups(x *transactionLog, timestamp int64) {
	x.t.Helper()
	visible, want := x.checkAll(), core.Offset(-1)
	for _, offset := range visible {
		if want < 0 || x.written[offset].timestamp > x.written[want].timestamp {
			want = offset
		}
	}
	if got := x.lookUp(func(o LookupOwner) { x.store.LookupMaxCommitted(x.log, x.stable, x.table, o) }); got != want {
		x.t.Fatalf("the greatest committed timestamp is at offset %d, want %d", got, want)
	}
	got := x.lookUp(func(o LookupOwner) { x.store.LookupTime(x.log, timestamp, o) })
	if i := slices.IndexFunc(visible, func(offset core.Offset) bool {
		return x.written[offset].timestamp >= timestamp
	}); i >= 0 && (got < 0 || got > visible[i]) {
		x.t.Fatalf("a consumer that starts at time %d gets offset %d and misses offset %d", timestamp, got, visible[i])
	}
}
