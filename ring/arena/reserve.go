package arena

import "github.com/pulsemq/pulsemq/core"

// A few long-lived slabs in each block can tie up a whole arena, and leave nothing for other sizes. A size class that
// is starved can therefore take one block from a reserve, which only GetReserved uses. See ADR 11.

const (
	// KeepReserve sets aside 1/reserveShare of the blocks. It takes at most reserveBlocksMax, and leaves at
	// least ordinaryBlocksMin.
	reserveShare      = 8
	reserveBlocksMax  = 10
	ordinaryBlocksMin = 8

	// A class with more than 1/dominantShare of the blocks gets no reserve block, because eviction frees its slabs.
	dominantShare = 4

	// oversizeMax is how many times too large a slab may be. With more, small slabs could starve the large classes.
	oversizeMax = 4
)

// KeepReserve makes Get leave some blocks for GetReserved, and for slabs that are larger than a block.
func (l *Local) KeepReserve() {
	blocks := len(l.space.blocks)
	l.space.withheld = max(0, min(blocks/reserveShare, reserveBlocksMax, blocks-ordinaryBlocksMin))
}

// GetReserved is the last resort after Get has failed. It returns a slab from its class's reserve block, a free slab
// of a slightly larger class, or nil. The reserve block may exceed the arena's Limit, but counts toward it.
func (l *Local) GetReserved(n int) *core.Slab {
	if n > core.SlabClassBytesMax {
		return nil
	}
	s := l.space
	class := s.classFor(n)
	if s.mayReserve(class) {
		s.reserved[class] = s.takeBlock(class)
	}
	if number := s.reserved[class]; number != blockNone && !s.blocks[number].full() {
		return s.issue(&s.blocks[number])
	}
	for larger := class + 1; larger < classCount && classBytes[larger] <= oversizeMax*classBytes[class]; larger++ {
		if s.partial[larger] != blockNone {
			return s.get(classBytes[larger])
		}
	}
	return nil
}

// mayReserve reports whether a class may take a reserve block. Small slabs can stay in use for long, so they get
// at most half of the reserve.
func (s *space) mayReserve(class int) bool {
	if s.reserved[class] != blockNone || s.classBlocks[class] > s.usedBlocks/dominantShare {
		return false
	}
	small := classOf(core.DirectWriteBytesMin) + 1
	return countBlocks(s.reserved[:]) < s.withheld && (class >= small || countBlocks(s.reserved[:small]) < s.withheld/2)
}

func countBlocks(numbers []int32) (count int) {
	for _, number := range numbers {
		if number != blockNone {
			count++
		}
	}
	return count
}
