package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// A log backs off after a segment failure. A shutdown during the backoff either persists or rolls
// back the pending appends. It never drops them silently under a clean shutdown mark, which would
// let their offsets be reused in the same epoch.
func TestShutdownDuringTheBackoffAfterAFailure(t *testing.T) {
	for _, level := range []core.Durability{core.DurabilitySync, core.DurabilityBatch,
		core.DurabilityNone} {
		for _, failing := range []bool{false, true} {
			r := newFixture(t, func(o *storeFixtureOptions) { o.log.Durability = level })
			o := r.serve(16)[0]
			o.append(1, 100<<10) // creates the segment
			r.settle()
			r.fs.Inject(&mem.Fault{Kind: core.DiskWrite, Path: "topics/*"})
			o.append(1, 100<<10)
			r.until("the rollback", func() bool { return len(o.rolled) > 0 })
			r.store.Flush(r.clock.mono)
			o.append(1, 100)
			r.settle() // the new term is open
			// Too large for the journal, so it waits for the backoff to end.
			o.append(1, r.store.journal.frameBytesMax()+1)
			o.append(1, 100)
			r.turn()
			if failing {
				r.fs.Inject(&mem.Fault{Kind: core.DiskCreate, Path: "topics/*", Count: -1})
			}
			rolled := len(o.rolled)
			r.stop()
			if failing != (len(o.rolled) > rolled) {
				t.Errorf("%v, failing %v: rolled back %d times before the stop, %d after", level,
					failing, rolled, len(o.rolled))
			}
			history, end := o.history, o.log.EndOffset()
			r.fs.ClearFaults()
			r.kill(0)
			if !r.store.Clean() {
				t.Errorf("%v, failing %v: the stop was not clean", level, failing)
			}
			o = r.open(16)
			if len(o.history) != len(history) || o.log.EndOffset() != end {
				t.Errorf("%v, failing %v: %d batches up to %d came back, want %d up to %d", level,
					failing, len(o.history), o.log.EndOffset(), len(history), end)
			}
		}
	}
}

// The disk and the journal are full, and nothing can be flushed to segments. Shutdown rolls back
// the unstored appends and completes with a clean shutdown mark.
func TestStopOnAFullDisk(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.FlushBytes = 16 << 20 })
	owners := r.serve(16, 17, 18)
	for _, o := range owners {
		o.append(1, 100)
	}
	r.settle()
	r.fs.Inject(&mem.Fault{Kind: core.DiskCreate, Path: "topics/*", Count: -1,
		Err: core.ErrDiskFull})
	for range 400 {
		_ = owners[0].tryAppend(1, 20<<10, core.DurabilitySync)
		r.turn()
		if len(r.store.logs.placing) > 0 && r.store.journal.inFlight == 0 &&
			!r.store.journal.syncing {
			break
		}
		r.store.full = false // as if the free space check had found some
	}
	if len(r.store.logs.placing) == 0 {
		t.Fatal("the journal still has room")
	}
	r.store.full = false
	owners[1].append(1, 40<<10) // has no data in the files being recycled
	r.store.Stop()
	for i := 0; !r.store.Stopped(); i++ {
		if i > 10_000 {
			t.Fatal("the stop does not end")
		}
		r.turn()
		r.clock.advance(1e6)
		r.store.Tick(r.clock.mono)
	}
	ends := map[core.PartitionID]core.Offset{}
	for _, o := range owners {
		ends[o.id] = o.log.EndOffset()
		if o.log.DurableOffset() != o.log.EndOffset() {
			t.Errorf("partition %d: durable %d of %d", o.id, o.log.DurableOffset(),
				o.log.EndOffset())
		}
	}
	r.kill(0)
	if !r.store.Clean() {
		t.Error("the stop was not clean")
	}
	for id, end := range ends {
		if got := r.open(id).log.EndOffset(); got != end {
			t.Errorf("partition %d ends at %d, want %d", id, got, end)
		}
	}
}
