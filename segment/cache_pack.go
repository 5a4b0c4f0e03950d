package segment

import "github.com/pulsemq/pulsemq/core"

// A large batch is cached in the reactor's slab that it arrived in, which can be twice its size. When it
// becomes history, it is packed with others into a block of the shard's arena, which has the memory for history.

// packBytesMax is about the most that one request from a reactor makes the shard copy.
const packBytesMax = 4 << 20

// packer divides blocks into slabs of exact sizes. Only those slabs refer to a block, so it is freed with the last one.
type packer struct {
	last *packedSlab // the newest slab, or nil once it is released
	used int         // of the last slab's block
	free []*packedSlab
}

// packedSlab is a part of a block, and is its own allocator.
type packedSlab struct {
	slab   core.Slab
	block  *core.Slab
	packer *packer
}

// Put releases the slab's reference to its block.
func (s *packedSlab) Put(*core.Slab) {
	p := s.packer
	if p.last == s {
		p.last = nil
	}
	s.block.Release()
	s.block, s.slab.Bytes = nil, nil
	p.free = append(p.free, s)
}

// get returns a slab of n bytes, which must fit in a block, or nil if there is no memory.
func (p *packer) get(blocks core.SlabSource, n int) *core.Slab {
	var block *core.Slab
	if p.last != nil && p.used+n <= len(p.last.block.Bytes) {
		block = p.last.block
		block.Retain()
	} else if block = blocks.Get(core.SlabClassBytesMax); block != nil {
		p.used = 0
	} else {
		return nil
	}
	if last := len(p.free) - 1; last >= 0 {
		p.last, p.free = p.free[last], p.free[:last]
	} else {
		p.last = &packedSlab{packer: p}
		p.last.slab.ReturnTo(p.last)
	}
	p.last.block, p.last.slab.Bytes = block, block.Bytes[p.used:p.used+n:p.used+n]
	p.used += n
	return p.last.slab.Issue()
}

// pack copies a leader's sealed chunk out of a reactor's slab, and makes it the newest history. It returns false
// if nobody would read the copy, or if no memory is ready for it. Current readers keep the old slab.
func (s *tails) pack(c *chunk) bool {
	k, bytes := &s.cache, c.start+c.bytes()
	if c.origin == 0 || c.log.following || s.options.HistoryBytes == 0 || s.mono >= k.readUntil ||
		bytes > core.SlabClassBytesMax || s.cold() {
		return false
	}
	slab := k.packer.get(s.ports.Slabs, bytes)
	if slab == nil {
		return false
	}
	copy(slab.Bytes, c.slab.Bytes)
	k.remove(c)
	c.slab.Release()
	c.slab, c.readTo = slab, 0
	k.add(c, int64(bytes))
	k.move(c, &k.history)
	return true
}
