package arena

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/pulsemq/pulsemq/core"
)

// largeArenaBlocks is the number of blocks from which an arena can afford one block per size class,
// plus prefaulted blocks. Smaller arenas use only power-of-two classes.
const largeArenaBlocks = 128

// space manages an arena's mapping, blocks and block lists. Only one thread uses it. Arena and Local
// share its exported methods.
type space struct {
	mapping  []byte // as returned by mmap
	bytes    []byte // the aligned part, divided into blocks
	base     uintptr
	releaser core.SlabAllocator // where released slabs are returned
	poison   bool               // whether to overwrite released slabs

	blocks  []block
	partial [classCount]int32 // each class's first partly used block
	// Free blocks, as stacks. Those with resident memory are used first.
	freeResident, freeNonresident []int32
	largeSlabs                    []*largeSlab // nil marks a free slot
	usedBlocks                    int          // blocks that hold a slab in use, or lend their budget to one

	limit func() int64 // see Local.Limit; may be nil

	withheld    int               // see Local.KeepReserve
	reserved    [classCount]int32 // each class's reserve block
	classBlocks [classCount]int   // each class's blocks in use

	ready   func() int64             // see KeepReady; may be nil
	faulted func(took time.Duration) // see Local.ReportFaults; may be nil
	placed  bool                     // whether the mapping has been assigned to the owner's NUMA node

	prefaulter *prefaulter // nil in a small arena without KeepReady
	usage      usage
	clock      func() time.Time // times the slices of Shrink

	// outstanding counts the bytes of slabs in use. Unlike inUse, it is decreased by the releasing
	// thread.
	outstanding atomic.Int64

	// Gauges. The owner writes them, metrics read them.
	inUse, resident atomic.Int64
}

// newSpace reserves budget bytes, rounded down to whole blocks.
func newSpace(budgetBytes int64, owner core.SlabAllocator) (*space, error) {
	count := budgetBytes / blockBytes
	if count < 1 || count > 1<<30 {
		return nil, fmt.Errorf("a memory arena of %d bytes is too small: the minimum is %d (one huge page)",
			budgetBytes, blockBytes)
	}
	// Reserve one extra block, so that the start can be aligned.
	mapping, err := reserveOrReuse(int((count + 1) * blockBytes))
	if err != nil {
		return nil, fmt.Errorf("cannot reserve %d bytes of address space for a memory arena: %w",
			(count+1)*blockBytes, err)
	}
	skip := (blockBytes -
		uintptr(unsafe.Pointer(unsafe.SliceData(mapping)))%blockBytes) % blockBytes
	end := skip + uintptr(count*blockBytes)
	s := &space{
		mapping:         mapping,
		bytes:           mapping[skip:end:end],
		releaser:        owner,
		clock:           time.Now,
		blocks:          make([]block, count),
		freeResident:    make([]int32, 0, count),
		freeNonresident: make([]int32, 0, count),
	}
	s.base = uintptr(unsafe.Pointer(unsafe.SliceData(s.bytes)))
	preferHuge(s.bytes)
	if count >= largeArenaBlocks {
		s.prefaulter = newPrefaulter(s)
	}
	for class := range s.partial {
		s.partial[class], s.reserved[class] = blockNone, blockNone
	}
	for i := count - 1; i >= 0; i-- { // low addresses are used first
		s.freeNonresident = append(s.freeNonresident, int32(i))
	}
	return s, nil
}

// usage tracks an arena's recent memory use.
type usage struct {
	peak      int64 // the highest inUse in this period
	periodEnd int64 // monotonic time at which this period ends
	surplus   int64 // bytes unused in the previous period and not yet given back
	shrunkAt  int64 // monotonic

	due        int64 // bytes of the current step that are not yet given back
	continueAt int64 // monotonic
}

// get allocates a slab of at least n bytes, or returns nil.
func (s *space) get(n int) *core.Slab {
	if n > core.SlabClassBytesMax {
		if n > core.SlabBytesMax {
			return nil
		}
		return s.getLarge(n)
	}
	class := s.classFor(n)
	number := s.partial[class]
	if number == blockNone {
		if s.usedBlocks >= len(s.blocks)-s.withheld || s.limit != nil && int64(s.usedBlocks)*blockBytes >= s.limit() {
			return nil
		}
		if number = s.takeBlock(class); number == blockNone {
			return nil
		}
		s.link(number)
	}
	b := &s.blocks[number]
	slab := s.issue(b)
	if b.full() {
		s.unlink(number)
	}
	return slab
}

// takeBlock assigns a free block to a class. It returns blockNone if there is none.
func (s *space) takeBlock(class int) int32 {
	number := s.popFree()
	if number == blockNone {
		if !s.dropLarges(1) {
			return blockNone
		}
		number = s.popFree()
	}
	if !s.blocks[number].resident {
		s.resident.Add(blockBytes)
		s.fault(number)
	}
	s.blocks[number].carve(class, s.blockBytes(number), s.releaser)
	s.usedBlocks++
	s.classBlocks[class]++
	s.prefault()
	return number
}

// issue allocates a slab from a block that has a free one.
func (s *space) issue(b *block) *core.Slab {
	slab := b.allocSlab()
	s.usage.peak = max(s.usage.peak, s.inUse.Add(int64(classBytes[b.class])))
	s.outstanding.Add(int64(len(slab.Bytes)))
	return slab.Issue()
}

// classFor returns the class that serves a request for n bytes.
func (s *space) classFor(n int) int {
	if len(s.blocks) < largeArenaBlocks {
		n = core.SlabClassBytes(n)
	}
	return classOf(n)
}

// slabBytes returns the size of the slab that serves a request for n bytes.
func (s *space) slabBytes(n int) int {
	if n > core.SlabClassBytesMax {
		return core.SlabClassBytes(n)
	}
	return classBytes[s.classFor(n)]
}

// put frees a slab.
func (s *space) put(slab *core.Slab) {
	if len(slab.Bytes) > core.SlabClassBytesMax {
		s.putLarge(slab)
		return
	}
	page := s.pageOf(slab)
	number := int32(page / slabsPerBlockMax)
	b := &s.blocks[number]
	core.Assert(b.used > 0, "a freed slab must belong to a block that is in use")
	wasFull, reserved := b.full(), number == s.reserved[b.class]
	b.freeSlab(int(page%slabsPerBlockMax) * core.SlabBytesMin / classBytes[b.class])
	s.inUse.Add(-int64(classBytes[b.class]))
	switch {
	case b.used == 0:
		if reserved {
			s.reserved[b.class] = blockNone
		} else if !wasFull {
			s.unlink(number)
		}
		s.usedBlocks--
		s.classBlocks[b.class]--
		s.freeResident = append(s.freeResident, number)
		s.trimToLimit()
	case wasFull && !reserved:
		s.link(number)
	}
}

// pageOf returns the number of the first page of a slab within a block.
func (s *space) pageOf(slab *core.Slab) uint32 {
	offset := uintptr(unsafe.Pointer(unsafe.SliceData(slab.Bytes))) - s.base
	core.Assert(offset < uintptr(len(s.bytes)), "a slab must be returned to the arena that allocated it")
	return uint32(offset / core.SlabBytesMin)
}

// trim returns free memory to the kernel, at most bytesMax of it.
func (s *space) trim(bytesMax int64) int64 {
	return s.trimUntil(bytesMax, func() bool { return false })
}

// trimUntil is like trim, but calls over after each block or large slab, and stops if it returns true.
func (s *space) trimUntil(bytesMax int64, over func() bool) int64 {
	before := s.resident.Load()
	for i, l := range s.largeSlabs {
		if l != nil && before-s.resident.Load()+int64(len(l.blocks))*blockBytes <= bytesMax {
			if s.dropLarge(i); !l.inUse && over() {
				return before - s.resident.Load()
			}
		}
	}
	for len(s.freeResident) > 0 && before-s.resident.Load()+blockBytes <= bytesMax {
		last := len(s.freeResident) - 1
		number := s.freeResident[last]
		if s.prefaulter != nil {
			s.prefaulter.cancel(number)
		}
		if !release(s.blockBytes(number)) {
			break // the kernel refuses; the block stays counted as resident
		}
		s.freeResident = s.freeResident[:last]
		s.blocks[number].resident = false
		s.freeNonresident = append(s.freeNonresident, number)
		if s.resident.Add(-blockBytes); over() {
			break
		}
	}
	return before - s.resident.Load()
}

// Close unmaps the address space. Every slab must have been released.
func (s *space) Close() error {
	core.Assert(s.inUse.Load() == 0, "every slab must be freed before the arena is closed")
	return s.teardown(unreserve)
}

// Abandon leaves the memory to the next arena, even if slabs are in use. It simulates the exit of a
// process.
func (s *space) Abandon() error { return s.teardown(keepAbandoned) }

// teardown passes the mapping to dispose and unmaps large slabs, even if slabs are in use. Later
// calls do nothing.
func (s *space) teardown(dispose func(mapping []byte) error) error {
	if s.mapping == nil {
		return nil
	}
	s.stopPrefaulter()
	err := dispose(s.mapping)
	s.mapping = nil
	for _, l := range s.largeSlabs {
		if l != nil {
			err = errors.Join(err, unreserve(l.mapping))
		}
	}
	return err
}

// Poison makes the arena overwrite released slabs, to detect a use after free. Call it before the
// first Get.
func (s *space) Poison() { s.poison = true }

// poisonByte is the byte that released slabs are filled with after Poison.
const poisonByte = 0xdb

// Scarce reports whether less than a quarter of the budget is left. Any thread may call it.
func (s *space) Scarce() bool { return s.spare() < 0 }

func (s *space) spare() int64 { return int64(len(s.bytes))/4*3 - s.outstanding.Load() }

// accountRelease accounts for a released slab, and overwrites it if poison is set.
func (s *space) accountRelease(slab *core.Slab) {
	s.outstanding.Add(-int64(len(slab.Bytes)))
	if !s.poison {
		return
	}
	slab.Bytes[0] = poisonByte
	for filled := 1; filled < len(slab.Bytes); filled *= 2 {
		copy(slab.Bytes[filled:], slab.Bytes[:filled])
	}
}

func (s *space) blockBytes(number int32) []byte {
	return s.bytes[int(number)*blockBytes : (int(number)+1)*blockBytes : (int(number)+1)*blockBytes]
}

func (s *space) popFree() int32 {
	stacks := [...]*[]int32{&s.freeResident, &s.freeNonresident}
	if s.prefaulting() {
		stacks[0], stacks[1] = stacks[1], stacks[0]
	}
	for _, stack := range stacks {
		if last := len(*stack) - 1; last >= 0 {
			number := (*stack)[last]
			*stack = (*stack)[:last]
			return number
		}
	}
	return blockNone
}

// link puts a block at the head of its class's partial list.
func (s *space) link(number int32) {
	b := &s.blocks[number]
	first := s.partial[b.class]
	b.prev, b.next = blockNone, first
	if first != blockNone {
		s.blocks[first].prev = number
	}
	s.partial[b.class] = number
}

func (s *space) unlink(number int32) {
	b := &s.blocks[number]
	if b.prev != blockNone {
		s.blocks[b.prev].next = b.next
	} else {
		s.partial[b.class] = b.next
	}
	if b.next != blockNone {
		s.blocks[b.next].prev = b.prev
	}
}
