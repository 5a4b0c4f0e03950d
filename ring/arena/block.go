package arena

import (
	"math/bits"
	"unsafe"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// blockBytes is the size of a huge page.
	blockBytes = 2 << 20
	// slabsPerBlockMax is the number of the smallest slabs in a block.
	slabsPerBlockMax = blockBytes / core.SlabBytesMin
	// blockNone ends a list of blocks.
	blockNone = -1
)

// classSlabs is the number of slabs per block in each size class. Batches of at least
// DirectWriteBytesMin stay in their slabs, so those classes are closely spaced. For example, 1,000
// records of 256 bytes are slightly too large for 256 KiB.
var classSlabs = [...]int{512, 256, 128, 64, 32, 28, 24, 20, 16, 14, 12, 10, 8, 7, 6, 5, 4, 3, 2, 1}

const classCount = len(classSlabs)

// The largest class is the block.
const _ = uint(blockBytes-core.SlabClassBytesMax) + uint(core.SlabClassBytesMax-blockBytes)

// classBytes is the size of the slabs of each class, in whole pages.
var classBytes = func() (bytes [classCount]int) {
	for class, slabs := range classSlabs {
		bytes[class] = slabsPerBlockMax / slabs * core.SlabBytesMin
	}
	return bytes
}()

// classOf is the class of the smallest slab that holds n bytes.
func classOf(n int) int {
	class := 0
	for classBytes[class] < n {
		class++
	}
	return class
}

// BlockOf returns a number that is the same for all slabs in one block.
func BlockOf(slab *core.Slab) uintptr {
	return uintptr(unsafe.Pointer(unsafe.SliceData(slab.Bytes))) / blockBytes
}

// block is one huge page.
//
// Invariants: free has a bit set for each free slab, and used counts the other slabs. The block is
// in its class's partial list exactly when 0 < used < slabs per block, and in a free list exactly
// when used is 0. A reserve block is in no partial list. The zero value is a free block.
type block struct {
	class      int8
	resident   bool // its memory may be resident
	used       int32
	next, prev int32
	free       [slabsPerBlockMax / 64]uint64

	slabs []core.Slab // the headers of its class
	// carved caches the slab headers of each class that this block has been used for, to avoid
	// allocations in steady state.
	carved *[classCount][]core.Slab
}

// carve splits a free block into free slabs of the given class.
func (b *block) carve(class int, bytes []byte, home core.SlabAllocator) {
	if b.carved == nil {
		b.carved = new([classCount][]core.Slab)
	}
	if b.carved[class] == nil {
		b.carved[class] = core.NewSlabs(bytes[:classSlabs[class]*classBytes[class]],
			classBytes[class], home)
	}
	b.class, b.slabs = int8(class), b.carved[class]
	b.resident = true
	b.used = 0
	count := len(b.slabs)
	for i := range b.free {
		n := min(count, 64)
		b.free[i] = ^uint64(0) >> (64 - n)
		count -= n
	}
}

// allocSlab allocates the first free slab, which must exist.
func (b *block) allocSlab() *core.Slab {
	for i, word := range b.free {
		if word != 0 {
			bit := bits.TrailingZeros64(word)
			b.free[i] &^= 1 << bit
			b.used++
			return &b.slabs[i*64+bit]
		}
	}
	panic("assertion failed: a block in the partial list has a free slab")
}

// freeSlab marks a slab as free.
func (b *block) freeSlab(index int) {
	mask := uint64(1) << (index % 64)
	core.Assert(b.free[index/64]&mask == 0, "a slab must be freed only once")
	b.free[index/64] |= mask
	b.used--
}

func (b *block) full() bool { return int(b.used) == len(b.slabs) }
