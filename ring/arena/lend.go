package arena

// lendBlocksMax limits the blocks that one call takes away, because returning their memory to the kernel
// blocks the owner.
const lendBlocksMax = 16

// Lend makes the share's arena do without some of its memory, so that the heap can use it. The function
// returns how many bytes. They come from the memory that is guaranteed to no share, and then from all shares
// equally. Shrink calls it, and takes blocks away as they become free. Call Lend before the first Get.
func (s *Share) Lend(bytes func() int64) { s.toLend = bytes }

// Lent returns the bytes that the share's arena is doing without.
func (s *Share) Lent() int64 { return int64(len(s.lent)) * blockBytes }

// lend adjusts the arena to the amount that it should lend. The shares' quotas fall at once, which makes
// their threads release cached slabs.
func (d *division) lend() {
	s, blocks := d.arena.space, int((d.toLend()+blockBytes/2)/blockBytes)
	if bytes := int64(blocks) * blockBytes; bytes != d.owed {
		d.borrowed.Add(min(bytes, d.pool) - min(d.owed, d.pool))
		d.withheld.Store(max(0, bytes-d.pool) / d.count)
		d.owed = bytes
	}
	for n := 0; n < lendBlocksMax && len(d.lent) < blocks && s.dropLarges(1); n++ {
		number := s.popNonresident()
		if number == blockNone {
			return
		}
		d.lent = append(d.lent, number)
		s.usedBlocks++
	}
	if len(d.lent) > blocks {
		s.freeNonresident = append(s.freeNonresident, d.lent[blocks:]...)
		s.usedBlocks -= len(d.lent) - blocks
		d.lent = d.lent[:blocks]
	}
}

// Limit makes the arena use less than its budget, so that the heap can use the rest. The bytes
// callback returns how much it may use now. A slab that is larger than a block can still use the whole
// budget, because it might never fit otherwise.
func (l *Local) Limit(bytes func() int64) { l.space.limit = bytes }

// Excess returns how many bytes of cached slabs the owner should release to keep two blocks free within the limit.
func (l *Local) Excess() int64 {
	if l.space.limit == nil {
		return 0
	}
	return max(0, int64(l.space.usedBlocks+2)*blockBytes-l.space.limit())
}

// trimToLimit returns free memory above the limit to the kernel.
func (s *space) trimToLimit() {
	if s.limit != nil {
		s.trim(min(s.resident.Load()-s.limit(), lendBlocksMax*blockBytes))
	}
}
