package arena

import (
	"runtime"
	"slices"
	"sync/atomic"
	"time"
)

// The first access to a block makes the kernel, and any hypervisor, allocate and zero 2 MiB, which
// can take milliseconds. A growing arena prefaults its next few blocks on another goroutine.

const (
	// prefaultEarlyBlocks is the most free blocks that an arena with little resident memory keeps
	// ready, at a rate of one for every two blocks in use.
	prefaultEarlyBlocks = 2

	// prefaultFromBytes is the resident memory that pays for each block beyond those.
	prefaultFromBytes = 16 << 20

	// prefaultBlocks is the most free blocks that are kept resident, at a rate of one for each
	// prefaultFromBytes of resident memory.
	prefaultBlocks = 16

	// After each block, the prefaulter rests for prefaultRest times as long as it took. It thus leaves
	// most of a CPU to the event loops, however slow page faults are.
	prefaultRest    = 2
	prefaultRestMax = 20 * time.Millisecond
)

// prefaultTurns limits how many of the process's prefaulters work or rest at a time.
var prefaultTurns = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/8))

// prefaulter is the goroutine that prefaults blocks. It does not modify their contents, so a block
// may be used while it is still queued.
type prefaulter struct {
	blocks  chan int32
	wanted  []atomic.Bool // by block: it is queued, and was not canceled
	waiting atomic.Int32  // blocks that are wanted or in progress
	done    chan struct{}
}

func newPrefaulter(s *space) *prefaulter {
	p := &prefaulter{blocks: make(chan int32, len(s.blocks)), wanted: make([]atomic.Bool, len(s.blocks)),
		done: make(chan struct{})}
	go func() {
		defer close(p.done)
		for number := range p.blocks {
			if !p.wanted[number].Load() {
				continue
			}
			prefaultTurns <- struct{}{}
			began := time.Now()
			if p.wanted[number].Swap(false) {
				populate(s.blockBytes(number))
				p.waiting.Add(-1)
			}
			time.Sleep(min(prefaultRest*time.Since(began), prefaultRestMax))
			<-prefaultTurns
		}
	}()
	return p
}

// add queues a block, and reports whether there was room.
func (p *prefaulter) add(number int32) bool {
	if len(p.blocks) == cap(p.blocks) {
		return false
	}
	p.waiting.Add(1)
	p.wanted[number].Store(true)
	p.blocks <- number
	return true
}

// cancel keeps a queued block from becoming resident.
func (p *prefaulter) cancel(number int32) {
	if p.wanted[number].Swap(false) {
		p.waiting.Add(-1)
	}
}

func (p *prefaulter) stop() {
	for number := range p.wanted {
		p.cancel(int32(number))
	}
	close(p.blocks)
	<-p.done
}

func (s *space) stopPrefaulter() {
	if s.prefaulter != nil {
		s.prefaulter.stop()
		s.prefaulter, s.ready = nil, nil
	}
}

// prefaulting reports whether all blocks in freeResident are still waiting to be prefaulted. Using
// one of them would make two threads each zero a page for the same address.
func (s *space) prefaulting() bool {
	return s.prefaulter != nil && int(s.prefaulter.waiting.Load()) >= len(s.freeResident)
}

// prefault queues more blocks for prefaulting after a free block was taken.
func (s *space) prefault() {
	ahead := min(prefaultBlocks, int(s.resident.Load()/prefaultFromBytes))
	if len(s.blocks) >= largeArenaBlocks {
		ahead = max(ahead, min(prefaultEarlyBlocks, s.usedBlocks/2))
	}
	if s.ready != nil && s.inUse.Load() > coldCacheBytes {
		ahead = max(ahead, 2*coldBlocks)
	}
	s.prefaultMore(ahead - len(s.freeResident))
}

// prefaultMore queues up to count free blocks, as far as the arena's limit allows.
func (s *space) prefaultMore(count int) {
	for ; count > 0 && s.prefaulter != nil && len(s.freeNonresident) > 0; count-- {
		number := s.freeNonresident[len(s.freeNonresident)-1]
		if s.limit != nil && s.resident.Load()+prefaultBlocks*blockBytes > s.limit() {
			return
		}
		if s.place(); !s.prefaulter.add(number) {
			return
		}
		s.freeNonresident = s.freeNonresident[:len(s.freeNonresident)-1]
		s.freeResident = slices.Insert(s.freeResident, 0, number) // the last to be used
		s.blocks[number].resident = true
		s.resident.Add(blockBytes)
	}
}

// place assigns the arena to the NUMA node of the first thread that calls it.
func (s *space) place() {
	if !s.placed {
		s.placed = true
		placeNearCaller(s.bytes)
	}
}
