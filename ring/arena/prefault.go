package arena

import (
	"slices"
	"sync/atomic"
)

// The first touch of a block has the kernel, and a hypervisor below it, find and clear 2 MiB, which
// can take milliseconds. An arena that grows has another goroutine do that for the next few.

const (
	// prefaultFromBytes is the size up to which an arena holds no more than it has needed.
	prefaultFromBytes = 16 << 20

	// prefaultBlocks is how many free blocks are kept resident beyond that, at most one for each
	// prefaultFromBytes of the arena.
	prefaultBlocks = 16
)

// prefaulter is that goroutine. It changes no byte, so a block may be used before its turn.
type prefaulter struct {
	blocks  chan []byte
	waiting atomic.Int32 // of them, not done
	ended   chan struct{}
}

func newPrefaulter() *prefaulter {
	p := &prefaulter{blocks: make(chan []byte, 2*prefaultBlocks), ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		for block := range p.blocks {
			populate(block)
			p.waiting.Add(-1)
		}
	}()
	return p
}

func (p *prefaulter) stop() {
	close(p.blocks)
	<-p.ended
}

// prefaulting says that every free block with memory still waits for it. To take one would have two
// threads clear a page each for the same place.
func (s *space) prefaulting() bool {
	return s.prefaulter != nil && int(s.prefaulter.waiting.Load()) >= len(s.freeTouched)
}

// prefault replaces a free block that was taken.
func (s *space) prefault() {
	if s.prefaulter == nil {
		return
	}
	ahead := min(prefaultBlocks, int(s.touched.Load()/prefaultFromBytes))
	for len(s.freeTouched) < ahead && len(s.freeUntouched) > 0 {
		number := s.freeUntouched[len(s.freeUntouched)-1]
		select {
		case s.prefaulter.blocks <- s.blockBytes(number):
			s.prefaulter.waiting.Add(1)
		default:
			return
		}
		s.freeUntouched = s.freeUntouched[:len(s.freeUntouched)-1]
		s.freeTouched = slices.Insert(s.freeTouched, 0, number) // the last to be used
		s.blocks[number].touched = true
		s.touched.Add(blockBytes)
	}
}
