package memory

import (
	"slices"
	"time"
)

const (
	// HeapCheckEvery is the usual time between two samples of the heap.
	HeapCheckEvery = time.Second
	// fullHeapChecks is how many samples are taken in that time once the heap needs 1/fullHeapShare of its memory.
	fullHeapChecks = 10
	fullHeapShare  = 2

	// GarbageShare gives how much the heap can grow between two collections.
	GarbageShare = 8
	// earlyShare gives the part of the planned heap that is still free when the arenas begin to shrink. They start
	// early, because the heap can grow before the next sample.
	earlyShare = 8
	// Garbage may use 1/untouchedShare of what the arenas have not touched, up to 1/spareShare of memory.limit. The
	// rest stays free, because the arenas can grow before the next sample.
	untouchedShare = 2
	spareShare     = 12
)

// HeapSamples holds the memory that the heap needed at the latest checks, newest first.
type HeapSamples [fullHeapChecks]int

// Add records the size of the live heap, and of the runtime's own memory.
func (s *HeapSamples) Add(live, overhead int) {
	copy(s[1:], s[:])
	s[0] = live + live/GarbageShare + overhead
}

// Split is the planned division of memory.limit between the heap and the arenas, in bytes.
type Split struct{ Limit, Heap, Arenas int }

// Headroom is the result of a check of the heap.
type Headroom struct {
	CollectorLimit int // for the garbage collector
	Shortfall      int // what the arenas should give up for the heap
	NextCheck      time.Duration
}

// Headroom decides how much memory the heap gets. heapMax is the planned heap adjusted for the current state, and
// arenasResident is the memory that the arenas have touched.
//
// A heap that is close to its limit would be collected all the time. Its garbage may therefore use some memory
// that the arenas don't. If the heap needs even more, as after a restart with a lower memory.limit, the collector's
// limit rises and the arenas shrink. A brief peak shrinks the arenas, but doesn't raise the limit.
func (s Split) Headroom(samples HeapSamples, heapMax, arenasResident int) Headroom {
	least, most := slices.Min(samples[:]), slices.Max(samples[:])
	untouched := s.Arenas + s.Heap - heapMax - arenasResident
	spare := min(max(0, untouched/untouchedShare), s.Limit/spareShare)
	h := Headroom{
		CollectorLimit: max(heapMax+spare, least),
		Shortfall:      max(0, most+s.Heap/earlyShare-heapMax),
		NextCheck:      HeapCheckEvery,
	}
	if most > heapMax/fullHeapShare {
		h.NextCheck /= fullHeapChecks
	}
	return h
}
