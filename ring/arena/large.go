package arena

import (
	"slices"
	"unsafe"

	"github.com/pulsemq/pulsemq/core"
)

// largeSlab is a slab above the largest size class. Adjacent free blocks are rare in a busy arena, so
// it has its own mapping. It borrows the budget of the same number of free blocks, whose memory is
// returned to the kernel. A released large slab is kept for the next batch of its size, until the
// blocks are needed for something else.
type largeSlab struct {
	slab    *core.Slab
	mapping []byte  // as returned by mmap
	blocks  []int32 // the blocks whose budget it borrows
	inUse   bool
}

// getLarge allocates a slab of whole blocks, or returns nil.
func (s *space) getLarge(n int) *core.Slab {
	count := (n + blockBytes - 1) / blockBytes
	if count > len(s.blocks) {
		return nil
	}
	for _, l := range s.largeSlabs {
		if l != nil && !l.inUse && len(l.blocks) == count {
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

func (s *space) issueLarge(l *largeSlab) *core.Slab {
	l.inUse = true
	s.usedBlocks += len(l.blocks)
	s.outstanding.Add(int64(len(l.slab.Bytes)))
	s.usage.peak = max(s.usage.peak, s.inUse.Add(int64(len(l.blocks))*blockBytes))
	return l.slab.Issue()
}

// mapLarge maps a slab, using the budget of free blocks. It returns nil if the kernel refuses.
func (s *space) mapLarge(count int) *largeSlab {
	mapping, err := reserve((count + 1) * blockBytes)
	if err != nil {
		return nil
	}
	l := &largeSlab{mapping: mapping, blocks: make([]int32, 0, count)}
	for len(l.blocks) < count {
		number := s.popNonresident()
		if number == blockNone {
			s.returnBlocks(l)
			_ = unreserve(mapping)
			return nil
		}
		l.blocks = append(l.blocks, number)
	}
	skip := (blockBytes -
		int(uintptr(unsafe.Pointer(unsafe.SliceData(mapping)))%blockBytes)) % blockBytes
	bytes := mapping[skip : skip+count*blockBytes : skip+count*blockBytes]
	preferHuge(bytes)
	l.slab = core.NewSlab(bytes, s.releaser)
	if at := slices.Index(s.largeSlabs, nil); at >= 0 {
		s.largeSlabs[at] = l
	} else {
		s.largeSlabs = append(s.largeSlabs, l)
	}
	s.resident.Add(int64(count) * blockBytes)
	return l
}

// popNonresident takes a free block that is not resident. If there is none, it first returns a
// resident block's memory to the kernel.
func (s *space) popNonresident() int32 {
	if last := len(s.freeNonresident) - 1; last >= 0 {
		number := s.freeNonresident[last]
		s.freeNonresident = s.freeNonresident[:last]
		return number
	}
	if s.trim(blockBytes) == 0 {
		return blockNone // the kernel refused to take the memory back
	}
	return s.popNonresident()
}

// largeOf returns the entry for a large slab.
func (s *space) largeOf(slab *core.Slab) *largeSlab {
	for _, l := range s.largeSlabs {
		if l != nil && l.slab == slab {
			return l
		}
	}
	panic("assertion failed: a slab must be returned to the arena that allocated it")
}

// putLarge marks a large slab as free.
func (s *space) putLarge(slab *core.Slab) {
	l := s.largeOf(slab)
	core.Assert(l.inUse, "a slab must be freed only once")
	l.inUse = false
	s.usedBlocks -= len(l.blocks)
	s.inUse.Add(-int64(len(l.blocks)) * blockBytes)
}

// dropLarges unmaps free large slabs until count blocks are free, and reports whether it succeeded.
func (s *space) dropLarges(count int) bool {
	for i := 0; len(s.freeResident)+len(s.freeNonresident) < count; i++ {
		if i == len(s.largeSlabs) {
			return false
		}
		s.dropLarge(i)
	}
	return true
}

// dropLarge unmaps a large slab and frees its blocks, unless the slab is in use.
func (s *space) dropLarge(at int) {
	l := s.largeSlabs[at]
	if l == nil || l.inUse || unreserve(l.mapping) != nil {
		return
	}
	s.resident.Add(-int64(len(l.blocks)) * blockBytes)
	s.returnBlocks(l)
	s.largeSlabs[at] = nil
}

func (s *space) returnBlocks(l *largeSlab) {
	s.freeNonresident = append(s.freeNonresident, l.blocks...)
}
