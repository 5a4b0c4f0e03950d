package core

import (
	"math/bits"
	"unsafe"
)

// Slab is a 4 KiB aligned block of payload memory, which the broker allocates outside the Go heap.
// It passes from a reactor to a shard and then back to its allocator. Only the thread
// that currently owns the slab changes the reference count (the reactor before the handoff, the
// shard after it), so the count needs no atomics.
type Slab struct {
	// Bytes is the whole block; its length is the size class.
	Bytes     []byte
	allocator SlabAllocator
	refs      int32
	// Origin is 1 plus the index of the reactor that allocated the slab, or 0 if no reactor did.
	Origin uint8
	// Next lets the allocator link released slabs.
	Next *Slab
	// Responses is how many of the references belong to unsent responses.
	Responses int32
	// Different shards use adjacent headers at the same time, so each header fills a cache line.
	_ [4]byte
}

// SlabAllocator takes back slabs whose last reference was released.
type SlabAllocator interface {
	Put(*Slab)
}

// SlabSource allocates slabs for one thread.
type SlabSource interface {
	// Get returns a slab of at least n bytes with one reference, or nil when the
	// source is exhausted or n is above SlabBytesMax.
	Get(n int) *Slab
}

// NewSlab creates a slab header. A source calls it once for each block that it allocates.
func NewSlab(bytes []byte, allocator SlabAllocator) *Slab {
	return &Slab{Bytes: bytes, allocator: allocator}
}

// NewSlabs splits a block into slabs of the given size, and creates their headers in one
// allocation.
func NewSlabs(block []byte, size int, allocator SlabAllocator) []Slab {
	Assert(size > 0 && len(block)%size == 0, "a block's size must be a multiple of the slab size")
	slabs := make([]Slab, len(block)/size)
	for i := range slabs {
		slabs[i] = Slab{Bytes: block[i*size : (i+1)*size : (i+1)*size], allocator: allocator}
	}
	return slabs
}

// Issue gives a free slab its first reference.
func (s *Slab) Issue() *Slab {
	Assert(s.refs == 0, "only a free slab can be issued")
	s.refs = 1
	return s
}

// ReturnTo changes the allocator that gets the slab back. A source calls it before the handoff.
func (s *Slab) ReturnTo(allocator SlabAllocator) { s.allocator = allocator }

// Retain adds a reference.
func (s *Slab) Retain() {
	Assert(s.refs > 0, "a free slab cannot be retained")
	s.refs++
}

// Release drops a reference. Dropping the last one returns the slab to its allocator.
func (s *Slab) Release() {
	Assert(s.refs > 0, "a slab is released once per reference")
	s.refs--
	if s.refs == 0 {
		s.allocator.Put(s)
	}
}

// Scarce reports whether the slab's allocator is low on memory. It returns false if the allocator
// does not track that.
func (s *Slab) Scarce() bool {
	allocator, ok := s.allocator.(interface{ Scarce() bool })
	return ok && allocator.Scarce()
}

// Recall drops the only reference without returning the slab to its allocator. A source uses it to
// free a slab that never left the source's own thread.
func (s *Slab) Recall() {
	Assert(s.refs == 1, "a recalled slab must have exactly one reference")
	s.refs = 0
}

// HeapSlabs is a SlabSource on the Go heap, for tools and tests. It overwrites freed slabs, so that
// tests detect a use after free.
type HeapSlabs struct{}

// heapSlabPoison is the byte that HeapSlabs fills freed slabs with.
const heapSlabPoison = 0xdb

// Get returns a fresh aligned block of the smallest size class that holds n bytes.
func (HeapSlabs) Get(n int) *Slab {
	if n > SlabBytesMax {
		return nil
	}
	size := SlabClassBytes(n)
	raw := make([]byte, size+DiskAlignment)
	skip := (DiskAlignment - int(uintptr(unsafe.Pointer(&raw[0]))%DiskAlignment)) % DiskAlignment
	return NewSlab(raw[skip:skip+size:skip+size], HeapSlabs{}).Issue()
}

// Put overwrites the slab and lets the garbage collector have it.
func (HeapSlabs) Put(s *Slab) {
	b := s.Bytes
	b[0] = heapSlabPoison
	for filled := 1; filled < len(b); filled *= 2 {
		copy(b[filled:], b[:filled])
	}
}

// SlabClassBytes is the size of the slab that holds n bytes: a power of two from
// SlabBytesMin to SlabClassBytesMax, and above that a multiple of the largest.
func SlabClassBytes(n int) int {
	if n > SlabClassBytesMax {
		return (n + SlabClassBytesMax - 1) / SlabClassBytesMax * SlabClassBytesMax
	}
	return 1 << bits.Len(uint(max(n, SlabBytesMin)-1))
}
