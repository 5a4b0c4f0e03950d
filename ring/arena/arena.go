package arena

import (
	"errors"
	"fmt"
	"math"
	"runtime"
	"unsafe"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring"
)

// reclaimBatch limits the released slabs that one Get reclaims, which bounds its latency. A Get
// that finds no free slab reclaims all of them.
const reclaimBatch = 64

// Arena is a core.SlabSource for one thread, its owner. Its slabs are released on one other thread,
// which is the only one that calls Put.
type Arena struct {
	space *space
	// returnRing returns the page numbers of released slabs to the owner. It has room for every
	// possible slab, so it is never full. It holds numbers instead of pointers so that the garbage
	// collector does not scan it.
	returnRing *ring.SPSC[uint32]
	batch      [reclaimBatch]uint32
}

var (
	_ core.SlabSource    = (*Arena)(nil)
	_ core.SlabAllocator = (*Arena)(nil)
)

// New reserves an arena of budgetBytes, rounded down to whole huge pages.
func New(budgetBytes int64) (*Arena, error) {
	a := &Arena{}
	s, err := newSpace(budgetBytes, a)
	if err != nil {
		return nil, err
	}
	a.space = s
	if a.returnRing, err = newReturnRing(len(s.blocks)); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return a, nil
}

// newReturnRing creates the return ring, with room for every slab in the given number of blocks. A
// large arena's ring is allocated off the heap, where its size would raise the garbage collector's
// target.
func newReturnRing(blocks int) (*ring.SPSC[uint32], error) {
	slots := ring.Slots(blocks * slabsPerBlockMax)
	if blocks < largeArenaBlocks {
		return ring.NewSPSC[uint32](slots), nil
	}
	mapping, err := reserve(slots * 4)
	if err != nil {
		return nil, fmt.Errorf("cannot reserve %d bytes of address space for a memory arena: %w", slots*4, err)
	}
	returnRing := ring.NewSPSCIn(unsafe.Slice((*uint32)(unsafe.Pointer(&mapping[0])), slots))
	// Close must not unmap the ring, because an abandoned arena's slabs may still be released.
	runtime.AddCleanup(returnRing, func(mapping []byte) { _ = unreserve(mapping) }, mapping)
	return returnRing, nil
}

// Get returns a slab of at least n bytes with one reference, or nil when the
// arena is exhausted or n is above core.SlabBytesMax. Owner only.
func (a *Arena) Get(n int) *core.Slab {
	a.reclaim(reclaimBatch)
	slab := a.space.get(n)
	if slab == nil && n <= core.SlabBytesMax && a.reclaim(math.MaxInt) > 0 {
		slab = a.space.get(n)
	}
	return slab
}

// Put returns a slab to the arena. core.Slab calls it on the releasing thread.
func (a *Arena) Put(slab *core.Slab) {
	a.space.accountRelease(slab)
	a.releasePage(a.space.pageOf(slab))
}

func (a *Arena) releasePage(page uint32) {
	core.Assert(a.returnRing.Push(page), "the return queue must have room for every slab")
}

// Discard frees a slab that the owner allocated but never handed off. Owner only.
func (a *Arena) Discard(slab *core.Slab) {
	slab.Recall()
	a.space.outstanding.Add(-int64(len(slab.Bytes)))
	if len(slab.Bytes) > core.SlabClassBytesMax {
		a.space.putLarge(a.space.largeOf(slab).page)
		return
	}
	a.space.put(a.space.pageOf(slab))
}

// Trim reclaims released slabs and gives up to bytesMax of free memory back to the kernel. It
// returns the number of bytes given back. The owner calls it when idle.
func (a *Arena) Trim(bytesMax int64) int64 {
	a.reclaim(math.MaxInt)
	return a.space.trim(bytesMax)
}

// Shrink gives some memory that has been unused for a while back to the kernel. The owner calls it
// regularly with a monotonic time, even when busy.
func (a *Arena) Shrink(now int64) {
	a.reclaim(math.MaxInt)
	a.space.shrink(now)
}

// reclaim frees released slabs until none are left or it has reached about limit, and returns
// their number.
func (a *Arena) reclaim(limit int) int {
	total := 0
	for total < limit {
		n := a.returnRing.PopBatch(a.batch[:])
		for _, page := range a.batch[:n] {
			a.space.put(page)
		}
		total += n
		if n < len(a.batch) {
			break
		}
	}
	return total
}

// Gauges may be called from any thread.
func (a *Arena) Gauges() Gauges { return a.space.gauges() }

// Close unmaps the address space. Every slab must have been released.
func (a *Arena) Close() error {
	a.reclaim(math.MaxInt)
	return a.space.close()
}

// Poison makes the arena overwrite released slabs, to detect a use after free. Call it before the
// first Get.
func (a *Arena) Poison() { a.space.poison = true }

// Abandon leaves the memory to the next arena, even if slabs are in use. It simulates the exit of a
// process.
func (a *Arena) Abandon() error { return a.space.teardown(keepAbandoned) }

// Scarce reports whether less than a quarter of the budget is left.
func (a *Arena) Scarce() bool { return a.space.scarce() }
