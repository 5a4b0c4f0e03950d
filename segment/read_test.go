package segment

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A disk read that copies small batches and returns large ones in place must retain the large ones'
// slabs. Tests overwrite released slabs, so a missing reference shows up as bad data.
func TestReadOfSmallAndLargeBatchesFromDisk(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.IdleNanos = 1e9 })
	o := r.serve(1)[0]
	for _, size := range []int{100, 30 << 10, 100, 3 << 10, 20, 90 << 10, 100} {
		if err := o.tryAppend(1, size, core.DurabilitySync); err != nil {
			t.Fatal(err)
		}
		r.settle()
	}
	for range 4 {
		r.tick(2e9) // idle: nothing is left in memory
	}
	o.check(0)
	if r.store.Stats().ReadsDisk == 0 {
		t.Error("the records did not come from the disk")
	}
}

// A read returns the append time of its first batch, whether it is served from memory or from disk.
// ReadCost predicts which of the two it will be. The broker's internal reads are not counted as
// consumer reads.
func TestReadReturnsTheAppendTime(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.IdleNanos = 1e9 })
	o := r.serve(1)[0]
	var stored []int64
	for range 5 {
		r.clock.advance(100e6)
		stored = append(stored, r.clock.wall)
		if err := o.tryAppend(1, 100, core.DurabilitySync); err != nil {
			t.Fatal(err)
		}
		r.settle()
	}
	look := func(memory bool) {
		t.Helper()
		before := r.store.Stats()
		for i, want := range stored {
			if cost := o.log.ReadCost(core.Offset(i)); (cost == 0) != memory {
				t.Fatalf("offset %d costs %d bytes", i, cost)
			}
			read := &fixtureRead{Read: Read{Log: o.log, Offset: core.Offset(i),
				Limit: o.log.EndOffset(), BytesMax: 1, RecordsMax: 1, Internal: true}}
			read.Owner = read
			if !r.store.Read(&read.Read) {
				r.until("the read", func() bool { return read.done })
			}
			if read.Err != nil || read.FirstAppendTime != want || read.Next != core.Offset(i+1) {
				t.Errorf("offset %d: stored at %d, up to %d (%v), want %d", i, read.FirstAppendTime,
					read.Next, read.Err, want)
			}
			if read.Release(); read.FirstAppendTime != 0 {
				t.Error("a read that was released still says when something was stored")
			}
		}
		after := r.store.Stats()
		if after.ReadsCached != before.ReadsCached || after.ReadsDisk != before.ReadsDisk ||
			r.store.tails.cache.readUntil != 0 {
			t.Errorf("the broker's own looks count as reads: %+v", after)
		}
	}
	look(true)
	for range 4 {
		r.tick(2e9) // idle: nothing is left in memory
	}
	look(false)
	o.check(0)
	if r.store.tails.cache.readUntil == 0 {
		t.Error("a consumer's read does not count")
	}
}

// Segments deleted externally are treated as corruption, in whatever order readers find them. Each
// missing range is reported once, with the time when it was found, and the list of ranges stays
// sorted and disjoint.
func TestRemovedSegmentsAreReportedOnce(t *testing.T) {
	var out bytes.Buffer
	r, o := stateFixture(t)
	r.tick(2e9)
	r.stop()
	r.options.said = slog.New(slog.NewTextHandler(&out, nil))
	if len(o.log.segments) < 6 {
		t.Fatalf("%d segments", len(o.log.segments))
	}
	var want [][2]core.Offset
	for _, i := range []int{1, 3} {
		want = append(want, [2]core.Offset{o.log.segments[i].header.BaseOffset,
			o.log.segments[i+1].header.BaseOffset})
		if err := r.fs.Remove(o.log.segments[i].stem() + format.LogExtension); err != nil {
			t.Fatal(err)
		}
	}
	r.start()
	o = r.open(16)
	r.store.Start()
	began := r.store.wall
	for range 2 {
		for at := o.log.EndOffset() - 1; at >= 0; at-- {
			// Read backward, so that the end of each missing range is found before its start.
			_, err := o.readConfirmed(at, at+1, 1<<20)
			var corrupt *CorruptError
			gone := slices.ContainsFunc(want, func(w [2]core.Offset) bool {
				return w[0] <= at && at < w[1]
			})
			if gone != errors.As(err, &corrupt) || !gone && err != nil {
				t.Fatalf("offset %d: %v", at, err)
			}
		}
	}
	var got [][2]core.Offset
	for _, d := range o.log.CorruptRanges() {
		got = append(got, [2]core.Offset{d.Start, d.Next})
		if d.FoundAt < began || d.FoundAt > r.store.wall {
			t.Errorf("[%d, %d) was found at %d, and it is %d", d.Start, d.Next, d.FoundAt,
				r.store.wall)
		}
	}
	if !slices.Equal(got, want) || r.store.Stats().Corruptions != 2 {
		t.Errorf("damaged are %v, and %d are counted; want %v", got, r.store.Stats().Corruptions, want)
	}
}

// If neither a segment nor its index can be read, its records are not reported as corrupt. They
// become readable again when the segment does.
func TestReadWithoutAnIndexReportsTheDiskError(t *testing.T) {
	// Startup reads only the frames after the newest state.
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.StateBytes = 64 << 10 })
	o := r.serve(1)[0]
	for range 12 {
		o.append(1, 100<<10)
		r.settle()
	}
	r.tick(2e9)
	r.stop()
	r.start()
	o = r.open(1)
	r.store.Start()
	r.fs.Inject(&mem.Fault{Kind: core.DiskRead, Path: "topics/*.log", Count: -1})
	if _, err := o.read(0, o.log.EndOffset(), 64<<10); !errors.Is(err, ErrReadFailed) {
		t.Fatalf("got %v, want a read error", err)
	}
	if rebuilt := r.store.Stats().IndexesRebuilt; rebuilt > 0 {
		t.Fatal("the index was there")
	}
	r.fs.ClearFaults()
	for _, from := range []core.Offset{1, 0} {
		// Reading from the start of a segment needs no index.
		if _, err := o.read(from, o.log.EndOffset(), 64<<10); err != nil {
			t.Errorf("from %d, once it can be read again: %v", from, err)
		}
	}
	if r.store.Stats().IndexesRebuilt == 0 {
		t.Error("no index had to be built")
	}
}
