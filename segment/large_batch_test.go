package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// A batch larger than the largest size class behaves like any other: it is acked when durable, is
// readable from memory and disk, survives a power failure, and keeps its order among small batches.
func TestLargestBatch(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(16)[0]
	for _, size := range []int{100, 3 << 20, 100, core.BatchBytesMax - 200, 100} {
		o.append(1, size)
	}
	r.settle()
	if end := o.log.EndOffset(); o.log.DurableOffset() != end || end != 5 {
		t.Fatalf("durable %d of %d", o.log.DurableOffset(), end)
	}
	o.check(0)
	history := o.history
	r.crash(1, dropAll)
	o = r.open(16)
	r.store.Start()
	o.history = history
	o.check(0)
	o.check(3)
	if corrupt := o.log.CorruptRanges(); len(corrupt) > 0 {
		t.Fatalf("damaged %+v", corrupt)
	}
}

// sizedSlabs notes the largest slab that was asked for.
type sizedSlabs struct {
	core.HeapSlabs
	most int
}

func (s *sizedSlabs) Get(n int) *core.Slab {
	s.most = max(s.most, n)
	return s.HeapSlabs.Get(n)
}

// A disk read allocates memory for the actual frame size, not for the maximum.
func TestReadAllocatesOnlyTheFrameSize(t *testing.T) {
	slabs := &sizedSlabs{}
	r := newFixture(t, func(o *storeFixtureOptions) { o.slabs = slabs })
	o := r.serve(16)[0]
	o.append(1, 10)
	o.append(1, 5<<20)
	r.settle()
	history := o.history
	r.kill(1)
	o = r.open(16)
	r.store.Start()
	o.history = history
	slabs.most = 0
	o.check(0)
	if slabs.most < 5<<20 || slabs.most > 6<<20 {
		t.Fatalf("a read of a batch of 5 MiB asked for %d bytes", slabs.most)
	}
}
