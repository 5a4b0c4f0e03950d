package arena

import (
	"slices"
	"sync/atomic"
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
)

// prefaulter is the goroutine that prefaults blocks. It does not modify their contents, so a block
// may be used while it is still queued.
type prefaulter struct {
	blocks  chan []byte
	waiting atomic.Int32 // blocks that are queued or in progress
	done    chan struct{}
}

func newPrefaulter() *prefaulter {
	p := &prefaulter{blocks: make(chan []byte, 2*prefaultBlocks), done: make(chan struct{})}
	go func() {
		defer close(p.done)
		for block := range p.blocks {
			populate(block)
			p.waiting.Add(-1)
		}
	}()
	return p
}

func (p *prefaulter) stop() {
	close(p.blocks)
	<-p.done
}

// prefaulting reports whether all blocks in freeResident are still waiting to be prefaulted. Using
// one of them would make two threads each zero a page for the same address.
func (s *space) prefaulting() bool {
	return s.prefaulter != nil && int(s.prefaulter.waiting.Load()) >= len(s.freeResident)
}

// prefault queues more blocks for prefaulting after a free block was taken.
func (s *space) prefault() {
	if s.prefaulter == nil || s.limit != nil && s.resident.Load()+prefaultBlocks*blockBytes > s.limit() {
		return
	}
	ahead := min(prefaultBlocks, int(s.resident.Load()/prefaultFromBytes))
	ahead = max(ahead, min(prefaultEarlyBlocks, s.usedBlocks/2))
	for len(s.freeResident) < ahead && len(s.freeNonresident) > 0 {
		number := s.freeNonresident[len(s.freeNonresident)-1]
		select {
		case s.prefaulter.blocks <- s.blockBytes(number):
			s.prefaulter.waiting.Add(1)
		default:
			return
		}
		s.freeNonresident = s.freeNonresident[:len(s.freeNonresident)-1]
		s.freeResident = slices.Insert(s.freeResident, 0, number) // the last to be used
		s.blocks[number].resident = true
		s.resident.Add(blockBytes)
	}
}
