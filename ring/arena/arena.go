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

// homecomingBatch bounds the slabs that one Get takes home, so that its time is
// bounded too. A Get that finds nothing takes all of them.
const homecomingBatch = 64

// Arena is a core.SlabSource for one thread, its owner, whose slabs are released
// on one other thread. Only Put belongs to the other thread.
type Arena struct {
	space *space
	// home brings back the page numbers of released slabs. It holds as many as
	// there can be slabs, so it is never full; numbers instead of pointers keep
	// it out of the garbage collector's sight.
	home  *ring.SPSC[uint32]
	batch [homecomingBatch]uint32
}

var (
	_ core.SlabSource = (*Arena)(nil)
	_ core.SlabHome   = (*Arena)(nil)
)

// New reserves an arena of budgetBytes, rounded down to whole huge pages.
func New(budgetBytes int64) (*Arena, error) {
	a := &Arena{}
	s, err := newSpace(budgetBytes, a)
	if err != nil {
		return nil, err
	}
	a.space = s
	if a.home, err = newWayHome(len(s.blocks)); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return a, nil
}

// newWayHome makes a ring for every slab of so many blocks. That of a large arena lies outside the
// heap, where its megabytes would make the collector let as much garbage gather.
func newWayHome(blocks int) (*ring.SPSC[uint32], error) {
	slots := ring.Slots(blocks * slabsPerBlockMax)
	if blocks < roomyBlocks {
		return ring.NewSPSC[uint32](slots), nil
	}
	mapping, err := reserve(slots * 4)
	if err != nil {
		return nil, fmt.Errorf("cannot reserve %d bytes of address space for a memory arena: %w", slots*4, err)
	}
	home := ring.NewSPSCIn(unsafe.Slice((*uint32)(unsafe.Pointer(&mapping[0])), slots))
	// Not in Close: the slabs of an abandoned arena may still come home.
	runtime.AddCleanup(home, func(mapping []byte) { _ = unreserve(mapping) }, mapping)
	return home, nil
}

// Get returns a slab of at least n bytes with one reference, or nil when the
// arena is exhausted or n is above core.SlabBytesMax. Owner only.
func (a *Arena) Get(n int) *core.Slab {
	a.collect(homecomingBatch)
	slab := a.space.get(n)
	if slab == nil && n <= core.SlabBytesMax && a.collect(math.MaxInt) > 0 {
		slab = a.space.get(n)
	}
	return slab
}

// Put sends a slab home. core.Slab calls it on the releasing thread.
func (a *Arena) Put(slab *core.Slab) {
	a.space.released(slab)
	a.arrive(a.space.pageOf(slab))
}

func (a *Arena) arrive(page uint32) {
	core.Assert(a.home.Push(page), "the return queue must have room for every slab")
}

// Discard takes back a slab that the owner got and never handed over. Owner only.
func (a *Arena) Discard(slab *core.Slab) {
	slab.Recall()
	a.space.out.Add(-int64(len(slab.Bytes)))
	if len(slab.Bytes) > core.SlabClassBytesMax {
		a.space.putLarge(a.space.largeOf(slab).page)
		return
	}
	a.space.put(a.space.pageOf(slab))
}

// Trim takes home what was released and returns at most bytesMax of free memory
// to the kernel. The owner calls it when it is idle; it says how much went back.
func (a *Arena) Trim(bytesMax int64) int64 {
	a.collect(math.MaxInt)
	return a.space.trim(bytesMax)
}

// Shrink returns to the kernel some of the memory that was not needed for a while. The owner calls
// it again and again, busy or not, with a monotonic time.
func (a *Arena) Shrink(now int64) {
	a.collect(math.MaxInt)
	a.space.shrink(now)
}

// collect takes home at least one and about limit slabs, or none if none wait.
func (a *Arena) collect(limit int) int {
	total := 0
	for total < limit {
		n := a.home.PopBatch(a.batch[:])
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

// Close gives the address space back. Every slab must be at home.
func (a *Arena) Close() error {
	a.collect(math.MaxInt)
	return a.space.close()
}

// Spoil has slabs overwritten when they come home, so that who still reads one is
// found out. It is called before the first Get.
func (a *Arena) Spoil() { a.space.spoils = true }

// Abandon leaves the memory to the next arena although slabs are out: what the end of a
// process does, for a simulated one.
func (a *Arena) Abandon() error { return a.space.end(keepAbandoned) }

// Scarce says that little of the budget is left.
func (a *Arena) Scarce() bool { return a.space.scarce() }
