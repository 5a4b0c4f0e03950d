package arena

import (
	"math"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// SharedBytesMin is the smallest arena that protects its shares from each other. A few slabs
	// can tie up one block of each class, which must be a small part of the arena.
	SharedBytesMin = 32 * blockBytes

	// A block serves only one size class until it is empty, so blocks can run out before bytes
	// do. When less than 1/evictBlocksShare of the blocks are free, every share has an Excess.
	// The last 1/reservedBlocksShare are only for guaranteed memory.
	evictBlocksShare    = 8
	reservedBlocksShare = 16
)

// Share is the part of an Arena that one releasing thread uses. It has a guaranteed amount, and can
// borrow from the memory that is guaranteed to no share. A thread that stops releasing slabs
// therefore cannot starve the others.
//
// Put and Scarce are for the releasing thread. The other methods are for the arena's owner.
type Share struct {
	*division
	held atomic.Int64 // bytes in slabs that have not been released
	_    [cacheLinePadBytes]byte
}

// division is what the shares of an arena have in common.
type division struct {
	arena      *Arena
	origin     uint8
	count      int64 // of shares
	equal      int64 // the arena's size divided by the number of shares
	guaranteed int64 // for each share
	pool       int64 // guaranteed to no share
	reserved   int   // free blocks that cannot be borrowed

	toLend func() int64 // see Share.Lend; may be nil
	owed   int64        // bytes that the arena should lend
	lent   []int32      // blocks that it has lent

	_        [cacheLinePadBytes]byte
	borrowed atomic.Int64 // from the pool, by all shares and by the heap
	withheld atomic.Int64 // from each share's guaranteed memory, for the heap
	_        [cacheLinePadBytes]byte
}

// Divide returns count shares, each of which is guaranteed the given bytes, or an equal part if
// that is less. Their slabs have the given core.Slab.Origin. From then on, slabs must be allocated
// only through the shares.
func (a *Arena) Divide(count int, guaranteed int64, origin uint8) []*Share {
	size := int64(len(a.space.bytes))
	d := &division{arena: a, origin: origin, count: int64(count), equal: size / int64(count)}
	d.guaranteed = d.equal
	if count > 1 {
		d.guaranteed, d.reserved = min(guaranteed, d.equal), len(a.space.blocks)/reservedBlocksShare
	}
	d.pool = size - int64(count)*d.guaranteed
	shares := make([]*Share, count)
	for i := range shares {
		shares[i] = &Share{division: d}
	}
	return shares
}

// Get is like Arena.Get, but also returns nil if the slab would exceed the share's quota.
func (s *Share) Get(n int) *core.Slab {
	held := s.held.Load()
	if after := held + int64(s.arena.space.slabBytes(n)); after > s.guaranteed-s.withheld.Load() &&
		(after > s.quota(held) || s.fewerBlocksFree(s.reserved)) {
		return nil
	}
	slab := s.arena.Get(n)
	if slab != nil {
		slab.ReturnTo(s)
		slab.Origin = s.origin
		s.charge(int64(len(slab.Bytes)))
	}
	return slab
}

// Put returns a slab to the arena. core.Slab calls it.
func (s *Share) Put(slab *core.Slab) {
	bytes := int64(len(slab.Bytes))
	s.arena.Put(slab) // first, so that the memory is there when the quota allows its use
	s.charge(-bytes)
}

// Discard is like Arena.Discard.
func (s *Share) Discard(slab *core.Slab) {
	s.charge(-int64(len(slab.Bytes)))
	s.arena.Discard(slab)
}

// Scarce reports whether less than a quarter of the share's quota is left. Every quota includes the
// free part of the pool, so shares that grow together would fill the arena before that happens. When
// the pool runs low, a share's quota therefore counts as an equal part at most.
func (s *Share) Scarce() bool {
	held := s.held.Load()
	limit := s.quota(held)
	if s.borrowed.Load() > s.pool/8*5 {
		limit = min(limit, s.equal)
	}
	return held > limit/4*3
}

// Crowded reports whether other shares may be using the blocks that a slab of n bytes needs. A slab
// of many blocks may not fit even though no share has an Excess, because a block is in use as long
// as any of its slabs is.
func (s *Share) Crowded(n int) bool {
	shared := s.equal < int64(len(s.arena.space.bytes))
	return shared && n > blockBytes && s.fewerBlocksFree(s.reserved+(n+blockBytes-1)/blockBytes)
}

// Excess returns how many bytes of cached slabs the share's thread should release, or 0. A share
// has an excess before it becomes Scarce, and long before Get fails.
func (s *Share) Excess() int64 {
	held := s.held.Load()
	if held == 0 {
		return 0
	}
	limit := s.quota(held)
	if s.borrowed.Load() > s.pool/2 { // the shares that have the most make room for the others
		limit = min(limit, s.equal)
	}
	// Release a little at a time, because that may be enough to bring the pool below half.
	excess := min(max(held-limit/8*5, 0), max(limit/8, blockBytes))
	if s.fewerBlocksFree(len(s.arena.space.blocks) / evictBlocksShare) {
		excess = max(excess, min(held, blockBytes))
	}
	if s.outgrowsPrefaulter(held) {
		excess = max(excess, min(held/8, blockBytes))
	}
	return excess
}

// Trim trims the whole arena.
func (s *Share) Trim(bytesMax int64) int64 { return s.arena.Trim(bytesMax) }

// Shrink shrinks the whole arena.
func (s *Share) Shrink(now int64) {
	if s.arena.Shrink(now); s.toLend != nil {
		s.lend()
	}
}

// quota returns the most that the share can hold, given what it and the others hold now.
func (s *Share) quota(held int64) int64 {
	return max(held, s.guaranteed) + s.pool - s.borrowed.Load() - s.withheld.Load()
}

// charge adds to the bytes that the share holds. Any thread may call it.
func (s *Share) charge(bytes int64) {
	above := s.held.Add(bytes) - s.guaranteed
	if change := max(above, 0) - max(above-bytes, 0); change != 0 {
		s.borrowed.Add(change)
	}
}

// fewerBlocksFree reports whether fewer than n blocks are free, even after reclaiming all released
// slabs.
func (d *division) fewerBlocksFree(n int) bool {
	s := d.arena.space
	if len(s.blocks)-s.usedBlocks < n {
		d.arena.reclaim(math.MaxInt)
	}
	return len(s.blocks)-s.usedBlocks < n
}
