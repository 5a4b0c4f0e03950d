package arena

import "github.com/pulsemq/pulsemq/core"

// A few long-lived slabs in each block can tie up a whole arena, and leave nothing for other sizes. Each size
// class can therefore get one reserve block, which only GetReserved uses. See ADR 164.

const (
	// KeepReserve sets aside 1/reserveShare of the blocks. It takes at most reserveBlocksMax, and leaves at
	// least ordinaryBlocksMin.
	reserveShare      = 8
	reserveBlocksMax  = 10
	ordinaryBlocksMin = 8

	// A class with ampleSlabs gets no reserve block. Its owner can free some of those slabs instead.
	ampleSlabs = 64
)

// KeepReserve makes Get leave some blocks for GetReserved, and for slabs that are larger than a block.
func (l *Local) KeepReserve() {
	blocks := len(l.space.blocks)
	l.space.withheld = max(0, min(blocks/reserveShare, reserveBlocksMax, blocks-ordinaryBlocksMin))
}

// GetReserved is the last resort after Get has failed. It returns a slab from the reserve block of its size
// class, or nil. That block may exceed the arena's Limit, but counts toward it.
func (l *Local) GetReserved(n int) *core.Slab {
	if n > core.SlabClassBytesMax {
		return nil
	}
	s := l.space
	class := s.classFor(n)
	if s.reserved[class] == blockNone && s.classBlocks[class]*classSlabs[class] < ampleSlabs {
		s.reserved[class] = s.takeBlock(class)
	}
	number := s.reserved[class]
	if number == blockNone || s.blocks[number].full() {
		return nil
	}
	return s.issue(&s.blocks[number])
}
