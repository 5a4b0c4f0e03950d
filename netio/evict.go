package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/arena"
)

// evictAfterRejectBytes is how much a shard evicts after one of its batches got no memory. It covers
// several of the arena's blocks, because a block can serve another size only when it is empty.
const evictAfterRejectBytes = 16 << 20

// makeRoom asks the shards that hold too much of the reactor's arena to evict cached batches. A
// shard caches a large batch in the slab that it arrived in, so the cache would otherwise grow
// until a batch is rejected. It checks every shard, because an idle one can hold the memory that a
// busy one needs.
func (r *Reactor) makeRoom() {
	for _, link := range r.links {
		if share, ok := link.Arena.(*arena.Share); ok {
			if excess := share.Excess(); excess > 0 {
				link.AskToEvict(excess)
			}
		}
	}
}

// scavenge finds a slab for a batch of n bytes that the arena has refused, or returns nil. Its last
// resort is a slab of a larger size. A stream of large batches can keep every block of a small arena in
// use, and would otherwise lock out all smaller batches.
func (r *Reactor) scavenge(shard core.ShardID, n int, sender *Principal) *core.Slab {
	slab, link := r.preempt(shard, n, sender), r.links[shard]
	for size := 2 * core.SlabClassBytes(n); slab == nil && size <= core.SlabClassBytesMax; size *= 2 {
		if slab = link.Arena.Get(size); slab != nil {
			link.AskToEvict(evictAfterRejectBytes)
		}
	}
	return slab
}

// noSlab rejects a batch that got no slab of n bytes, and asks the shards to free some memory.
func (r *Reactor) noSlab(shard core.ShardID, n int) *proto.Error {
	r.Stats.SlabsRejected++
	if share, ok := r.links[shard].Arena.(*arena.Share); ok && share.Crowded(n) {
		for _, link := range r.links {
			link.AskToEvict(evictAfterRejectBytes)
		}
		return ErrOverloaded
	}
	r.makeRoom()
	r.links[shard].AskToEvict(evictAfterRejectBytes)
	return ErrOverloaded
}
