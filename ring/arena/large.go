package arena

import (
	"unsafe"

	"github.com/pulsemq/pulsemq/core"
)

// large is a slab above the largest class. Blocks that lie side by side are hard to find
// in an arena that is in use, so it is a mapping of its own, and lends the budget of as
// many free blocks, whose memory goes back to the kernel. One that came home is kept for
// the next batch of its size until something else needs the blocks.
type large struct {
	space   *space
	slab    *core.Slab
	mapping []byte  // as the kernel gave it
	blocks  []int32 // whose budget it has
	page    uint32  // its name on the way home, behind those of the blocks' slabs
	out     bool
}

// Put sends the slab home. core.Slab calls it.
func (l *large) Put(slab *core.Slab) {
	l.space.released(slab)
	l.space.home.arrive(l.page)
}

// getLarge gives out a slab of whole blocks, or nil.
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

// mapLarge makes a slab out of the budget of free blocks; nil when the kernel refuses.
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

// popUntouched takes a free block without memory, or takes the memory of one.
func (s *space) popUntouched() int32 {
	if last := len(s.freeUntouched) - 1; last >= 0 {
		number := s.freeUntouched[last]
		s.freeUntouched = s.freeUntouched[:last]
		return number
	}
	if s.trim(blockBytes) == 0 {
		return blockNone // the kernel does not take it
	}
	return s.popUntouched()
}

// largeOf finds a slab that the owner of the arena has.
func (s *space) largeOf(slab *core.Slab) *large {
	for _, l := range s.larges {
		if l != nil && l.slab == slab {
			return l
		}
	}
	panic("assertion failed: a slab must be returned to the arena that allocated it")
}

// putLarge takes a large slab home.
func (s *space) putLarge(page uint32) {
	l := s.larges[int(page)-len(s.blocks)*slabsPerBlockMax]
	core.Assert(l != nil && l.out, "a slab must be freed only once")
	l.out = false
	s.inUse.Add(-int64(len(l.blocks)) * blockBytes)
}

// dropLarges gives up large slabs at home until so many blocks are free; false when there are too
// few.
func (s *space) dropLarges(count int) bool {
	for i := 0; len(s.freeTouched)+len(s.freeUntouched) < count; i++ {
		if i == len(s.larges) {
			return false
		}
		s.dropLarge(i)
	}
	return true
}

// dropLarge gives a large slab's memory to the kernel and its blocks back, if it is at home.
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

// Scarce says that little of the budget is left.
func (l *large) Scarce() bool { return l.space.scarce() }
