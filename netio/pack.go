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

// packs holds one slab per shard for the small batches of an event. With a slab each, batches would
// all start on a page boundary, map to the same cache sets, and cause cache misses in both the
// reactor and the shard.
//
// A slab has one reference per batch. The reactor counts references only until it publishes the
// first of the batches, and after that only the shard does. A pack therefore ends with its event.
//
// Only complete, uncompressed batches are packed, because the shard copies and releases those in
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

// allocate returns a slab and offset for a batch of size bytes, given that left bytes remain in the
// event. It returns nil if there is no memory.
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

// end forgets the current event's packs.
func (l packs) end() { clear(l) }
