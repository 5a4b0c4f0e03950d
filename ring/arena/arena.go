package arena

import (
	"math"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
)

// reclaimBatch limits the released slabs that one Get reclaims, which bounds its latency. A Get
// that finds no free slab reclaims all of them.
const reclaimBatch = 64

// Arena is a core.SlabSource for one thread, its owner. Any other threads can release its slabs.
type Arena struct {
	*space
	// reclaiming lists the slabs that the owner has taken from released, but has not freed yet.
	reclaiming *core.Slab

	_ [cacheLinePadBytes]byte
	// released is a stack of slabs, linked by Slab.Next. It cannot fill up, and a thread that stalls
	// while it pushes a slab delays no other. The owner only ever takes the whole stack, so a push
	// cannot suffer from the ABA problem.
	released atomic.Pointer[core.Slab]
	_        [cacheLinePadBytes]byte
}

// cacheLinePadBytes separates fields that different threads write.
const cacheLinePadBytes = 128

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
	return a, nil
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
	for {
		slab.Next = a.released.Load()
		if a.released.CompareAndSwap(slab.Next, slab) {
			return
		}
	}
}

// Discard frees a slab that the owner allocated but never handed off. Owner only.
func (a *Arena) Discard(slab *core.Slab) {
	slab.Recall()
	a.space.outstanding.Add(-int64(len(slab.Bytes)))
	a.space.put(slab)
}

// Trim reclaims released slabs and gives up to bytesMax of free memory back to the kernel. It
// returns the number of bytes given back. The owner calls it when idle.
func (a *Arena) Trim(bytesMax int64) int64 {
	a.reclaim(math.MaxInt)
	return a.space.trim(min(bytesMax, a.space.aboveReady()))
}

// Shrink gives some memory that has been unused for a while back to the kernel. The owner calls it
// regularly with a monotonic time, even when busy.
func (a *Arena) Shrink(now int64) {
	a.reclaim(math.MaxInt)
	a.space.Shrink(now)
}

// reclaim frees released slabs until none are left or it has reached limit, and returns their
// number.
func (a *Arena) reclaim(limit int) int {
	total := 0
	for ; total < limit; total++ {
		if a.reclaiming == nil {
			if a.released.Load() == nil {
				break
			}
			a.reclaiming = a.released.Swap(nil)
		}
		slab := a.reclaiming
		a.reclaiming, slab.Next = slab.Next, nil
		a.space.put(slab)
	}
	return total
}

// Close unmaps the address space. Every slab must have been released.
func (a *Arena) Close() error {
	a.reclaim(math.MaxInt)
	return a.space.Close()
}
