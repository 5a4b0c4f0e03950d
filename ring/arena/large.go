package arena

import (
	"unsafe"

	"github.com/pulsemq/pulsemq/core"
)

// large is a slab above the largest size class. Adjacent free blocks are rare in a busy arena, so
// it has its own mapping. It borrows the budget of the same number of free blocks, whose memory is
// returned to the kernel. A released large slab is kept for the next batch of its size, until the
// blocks are needed for something else.
type large struct {
	space   *space
	slab    *core.Slab
	mapping []byte  // as returned by mmap
	blocks  []int32 // the blocks whose budget it borrows
	page    uint32  // its ID in the return ring, after the page numbers of all blocks
	out     bool
}

// Put returns the slab to its arena. core.Slab calls it.
func (l *large) Put(slab *core.Slab) {
	l.space.released(slab)
	l.space.home.arrive(l.page)
}

// getLarge allocates a slab of whole blocks, or returns nil.
func (s *space) getLarge(n int) *core.Slab {
	count := (n + blockBytes - 1) / blockBytes
	if count > len(s.blocks) {
		return nil
	}
	for _, l := range s.larges {
		if l != nil && !l.out && len(l.blocks) == count {
			return s.issueLarge(l)
		}
	}
	if !s.dropLarges(count) {
		return nil
	}
	l := s.mapLarge(count)
	if l == nil {
		return nil
	}
	return s.issueLarge(l)
}

func (s *space) issueLarge(l *large) *core.Slab {
	l.out = true
	s.out.Add(int64(len(l.slab.Bytes)))
	s.usage.peak = max(s.usage.peak, s.inUse.Add(int64(len(l.blocks))*blockBytes))
	return l.slab.Issue()
}

// mapLarge maps a slab, using the budget of free blocks. It returns nil if the kernel refuses.
func (s *space) mapLarge(count int) *large {
	mapping, err := reserve((count + 1) * blockBytes)
	if err != nil {
		return nil
	}
	l := &large{space: s, mapping: mapping, blocks: make([]int32, 0, count)}
	for len(l.blocks) < count {
		number := s.popUntouched()
		if number == blockNone {
			s.giveBlocks(l)
			_ = unreserve(mapping)
			return nil
		}
		l.blocks = append(l.blocks, number)
	}
	skip := (blockBytes -
		int(uintptr(unsafe.Pointer(unsafe.SliceData(mapping)))%blockBytes)) % blockBytes
	bytes := mapping[skip : skip+count*blockBytes : skip+count*blockBytes]
	preferHuge(bytes)
	l.slab = core.NewSlab(bytes, l)
	at := 0
	for at < len(s.larges) && s.larges[at] != nil {
		at++
	}
	if at == len(s.larges) {
		s.larges = append(s.larges, nil)
	}
	s.larges[at] = l
	l.page = uint32(len(s.blocks)*slabsPerBlockMax + at)
	s.touched.Add(int64(count) * blockBytes)
	return l
}

// popUntouched takes a free block that is not resident. If there is none, it first returns a
// resident block's memory to the kernel.
func (s *space) popUntouched() int32 {
	if last := len(s.freeUntouched) - 1; last >= 0 {
		number := s.freeUntouched[last]
		s.freeUntouched = s.freeUntouched[:last]
		return number
	}
	if s.trim(blockBytes) == 0 {
		return blockNone // the kernel refused to take the memory back
	}
	return s.popUntouched()
}

// largeOf returns the entry for a large slab that the arena's owner holds.
func (s *space) largeOf(slab *core.Slab) *large {
	for _, l := range s.larges {
		if l != nil && l.slab == slab {
			return l
		}
	}
	panic("assertion failed: a slab must be returned to the arena that allocated it")
}

// putLarge marks a large slab as free.
func (s *space) putLarge(page uint32) {
	l := s.larges[int(page)-len(s.blocks)*slabsPerBlockMax]
	core.Assert(l != nil && l.out, "a slab must be freed only once")
	l.out = false
	s.inUse.Add(-int64(len(l.blocks)) * blockBytes)
}

// dropLarges unmaps free large slabs until count blocks are free, and reports whether it succeeded.
func (s *space) dropLarges(count int) bool {
	for i := 0; len(s.freeTouched)+len(s.freeUntouched) < count; i++ {
		if i == len(s.larges) {
			return false
		}
		s.dropLarge(i)
	}
	return true
}

// dropLarge unmaps a large slab and frees its blocks, unless the slab is in use.
func (s *space) dropLarge(at int) {
	l := s.larges[at]
	if l == nil || l.out || unreserve(l.mapping) != nil {
		return
	}
	s.touched.Add(-int64(len(l.blocks)) * blockBytes)
	s.giveBlocks(l)
	s.larges[at] = nil
}

func (s *space) giveBlocks(l *large) { s.freeUntouched = append(s.freeUntouched, l.blocks...) }

// Scarce reports whether less than a quarter of the budget is left.
func (l *large) Scarce() bool { return l.space.scarce() }
