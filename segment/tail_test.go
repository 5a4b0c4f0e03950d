package segment

import (
	"bytes"
	"errors"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// A worker or a socket may still be using the batches that a failed write discards.
func TestRollbackKeepsTheBatchesThatAReaderHolds(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	o.append(1, 100)
	r.settle()
	o.append(1, 100)
	if c := o.log.chunks.last(); c.base != 0 {
		t.Fatalf("the last chunk starts at offset %d, want both batches in one chunk", c.base)
	}
	r.store.closeFrames()
	read := Read{Log: o.log, Offset: 1, Limit: 2, BytesMax: 1 << 20, Owner: o}
	if !r.store.Read(&read) || len(read.Slices) != 1 {
		t.Fatalf("the read returned %d slices and error %v, want one batch from memory", len(read.Slices), read.Err)
	}
	defer read.Release()
	want := bytes.Clone(read.Slices[0])

	r.store.logs.fail(o.log, errors.New("the segment could not be opened"))
	r.until("the rollback", func() bool { return len(o.rolled) > 0 })
	if o.rolled[0] != 1 {
		t.Fatalf("the log was rolled back to offset %d, want 1", o.rolled[0])
	}
	if !bytes.Equal(read.Slices[0], want) {
		t.Error("the rollback overwrote the reader's batch")
	}
	o.check(0)
}

// slabsFunc adapts a function to core.SlabSource.
type slabsFunc func(n int) *core.Slab

func (f slabsFunc) Get(n int) *core.Slab { return f(n) }

// An arena can reuse a block for another slab size only once the whole block is free.
func TestAppendEvictsAWholeBlockForASmallBuffer(t *testing.T) {
	const blockBytes = 2 << 20
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.CacheBytes = 64 << 20 })
	owners := r.serve(16, 17)
	for i := range core.Offset(30) {
		owners[0].append(1, 100<<10)
		r.settle()
		owners[0].checkFrom(i, 1<<20) // the cache keeps batches only for readers
	}
	cached := r.store.Stats().CacheBytes
	if cached < blockBytes {
		t.Fatalf("the cache has %d bytes, want at least one block", cached)
	}
	refusals := 0
	r.store.ports.Slabs = slabsFunc(func(n int) *core.Slab {
		if r.store.Stats().CacheBytes > cached-blockBytes {
			refusals++
			return nil
		}
		return core.HeapSlabs{}.Get(n)
	})
	if err := owners[1].tryAppend(1, 20<<10, core.DurabilitySync); err != nil || refusals == 0 {
		t.Errorf("the append returned %v after %d refused allocations, want success after at least one", err, refusals)
	}
}
