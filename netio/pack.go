package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// packedBytesMax is the largest batch that shares a slab. Batches this small need no separate
	// checksum of their records.
	packedBytesMax = core.CombineBytesMin - 1

	// packBytesMax is the largest slab requested for sharing.
	packBytesMax = 64 << 10
)

// packs holds one buffer (slab) per shard, which the small batches of one socket event share. If
// each batch had its own slab, all would start on a page boundary, map to the same CPU cache sets,
// and cause cache misses in both the reactor and the shard.
//
// A slab's reference count has one reference per batch. The reactor may change the count only until
// it hands the first of these batches to the shard. After that, only the shard may. The next event
// therefore needs a new slab.
//
// Only complete, uncompressed batches share a slab, because the shard copies and releases those in
// the turn that receives them. A batch that arrives slowly or needs decompression gets its own
// slab, so it cannot pin a shared one.
type packs []pack

type pack struct {
	slab *core.Slab
	used int
}

// packable reports whether the complete batch b may share a slab.
func packable(b []byte) bool {
	return len(b) >= proto.BatchHeaderBytes && len(b) <= packedBytesMax &&
		proto.Batch(b).Codec() == proto.CodecNone
}

// allocate returns a slab and an offset in it for a batch of the given size, or nil if there is no
// memory. The left argument is the number of bytes that remain in the socket event.
func (l packs) allocate(arena mail.Arena, shard core.ShardID, size, left int) (*core.Slab, int) {
	p := &l[shard]
	if p.slab != nil && p.used+size <= len(p.slab.Bytes) {
		p.slab.Retain()
	} else {
		// Assume that the remaining bytes are spread evenly over the shards.
		slab := arena.Get(max(size, min(left/len(l), packBytesMax)))
		if slab == nil {
			if slab = arena.Get(size); slab == nil {
				return nil, 0
			}
		}
		*p = pack{slab: slab}
	}
	start := p.used
	p.used += size
	return p.slab, start
}
