package segment

import (
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// Kills a store with 2,000 non-empty partitions and restarts it on a full disk, interrupting
// startup at several points with kills and power failures. Every startup recovers all acked records
// and reads no more than the first did. Once space is freed, every partition accepts batches.
func TestSecondKillDuringStartupOfManyPartitions(t *testing.T) {
	const partitions = 2000
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.dataDir.JournalFileBytes, o.dataDir.JournalBytes = 4<<20, 16<<20
		o.store.FreeBytesLow, o.store.FreeBytesHigh = 1<<20, 2<<20
	})
	ids := make([]core.PartitionID, partitions)
	for i := range ids {
		ids[i] = core.PartitionID(16 + i)
	}
	owners := r.serve(ids...)
	sums := make([]uint64, partitions)
	ends := make([]core.Offset, partitions)
	for i, o := range owners {
		size := 100
		if i%40 == 0 {
			size = 70 << 10 // straight to its segment
		}
		for range 1 + i%3 {
			o.append(1, size)
		}
		if i%50 == 49 {
			r.settle()
		}
	}
	r.settle()
	for i, o := range owners {
		if o.log.DurableOffset() != o.log.EndOffset() {
			t.Fatalf("partition %d: durable %d of %d", o.id, o.log.DurableOffset(),
				o.log.EndOffset())
		}
		sums[i], ends[i] = o.sum, o.log.EndOffset()
	}
	open := func(n int) {
		for i, id := range ids[:n] {
			if o := r.open(id); o.sum != sums[i] || o.log.EndOffset() != ends[i] ||
				len(o.log.CorruptRanges()) > 0 {
				t.Fatalf("partition %d ends at %d, want %d; damaged %+v", id, o.log.EndOffset(),
					ends[i], o.log.CorruptRanges())
			}
		}
	}
	full := func() {
		total, free, _ := r.fs.Space()
		r.fs.SetCapacity(total - free + 256<<10)
	}
	r.fs = r.fs.Kill(1)
	full()
	r.start()
	open(partitions)
	first := r.store.stats.RecoveredBytes
	for round, opened := range []int{0, 7, partitions / 2, partitions - 1} {
		if round%2 == 0 {
			r.fs = r.fs.Kill(uint64(round))
		} else {
			r.fs = r.fs.Crash(uint64(round), mem.CrashOptions{})
		}
		full()
		r.start()
		open(opened)
	}
	r.fs = r.fs.Kill(9)
	full()
	r.start()
	open(partitions)
	if got := r.store.stats.RecoveredBytes; got > first {
		t.Errorf("the last start read %d bytes back, the first %d", got, first)
	}
	r.store.Start()
	r.tick(6e9)
	if err := r.owners[16].tryAppend(1, 100, core.DurabilitySync); !errors.Is(err,
		core.ErrDiskFull) {
		t.Fatalf("an append on the full disk: %v", err)
	}
	r.fs.SetCapacity(1 << 40)
	r.tick(6e9)
	r.tick(6e9)
	for i, id := range ids {
		o := r.owners[id]
		r.until("an append", func() bool { return o.tryAppend(1, 10, core.DurabilitySync) == nil })
		if i%100 == 99 {
			r.settle()
		}
	}
	r.settle()
	for i, id := range ids {
		if got := r.owners[id].log.DurableOffset(); got != ends[i]+1 {
			t.Fatalf("partition %d: durable up to %d, want %d", id, got, ends[i]+1)
		}
	}
}

// The wall clock jumps a year ahead, stays there for days and jumps back. Nothing is deleted early,
// and nothing is kept too long once the clocks agree.
func TestClockAYearAheadAndBackDeletesNothingEarly(t *testing.T) {
	const day, year = 24 * 3600e9, 365 * 24 * 3600e9
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.log.SegmentBytes, o.log.RetentionNanos = 128<<10, 7*day
		o.store.StateBytes = 96 << 10
	})
	o := r.serve(16)[0]
	fill := func() {
		for range 10 {
			o.append(1, 66<<10)
			r.settle()
			r.tick(1e6)
		}
	}
	fill()
	segments := len(o.log.segments)
	if segments < 4 || o.log.StartOffset() != 0 {
		t.Fatalf("%d segments, the log begins at %d", segments, o.log.StartOffset())
	}
	for _, jump := range []int64{year, -year, -year, year} {
		r.clock.wall += jump
		for range 5 {
			r.tick(day / 10)
		}
		if o.log.StartOffset() != 0 || len(o.log.segments) < segments {
			t.Fatalf("after a jump by %d days the log begins at %d, with %d of %d segments",
				jump/day, o.log.StartOffset(), len(o.log.segments), segments)
		}
		if jump := r.clock.wall - r.clock.mono -
			(1_700_000_000e9 - 1e9); (jump != 0) != r.store.Stats().ClockJumped {
			t.Fatalf("the clocks are %d days apart, and the store says %v", jump/day,
				r.store.Stats().ClockJumped)
		}
	}
	fill()
	r.tick(8 * day)
	r.tick(1e9)
	if o.log.StartOffset() == 0 {
		t.Error("nothing is deleted when its time has come")
	}
}
