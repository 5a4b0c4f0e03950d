package reactor

import "github.com/pulsemq/pulsemq/core"

// budget is how memory.limit is shared out. The rest is the Go heap's: code,
// metadata, histograms, connections' buffers.
type budget struct {
	ingest int64 // arena of one reactor and one shard, for batches on their way in
	local  int64 // a shard's own arena: tail cache, journal groups, reads
	reads  int64 // another, for reads alone: what they have when tails hold all of local
	cache  int64 // part of local that keeps written frames for readers
	hold   int64 // what a machine lets batches and answers hold
	burst  int64 // what none topics may hold beyond the cache, in ingest and local
	// schedule is port.Options.ScheduleBytes; only a simulation sets it.
	schedule int64

	// Of a node of a cluster.
	links  int64  // arena of one shard, for batches of other nodes until its next turn
	credit uint32 // what one link may have under way to this node
}

const (
	// ingestMin holds two slabs of the largest class, so that one can be filled while one is read.
	ingestMin = 2 * core.SlabClassBytesMax

	// localMin holds the journal groups in flight, a largest tail slab and a few reads.
	localMin = 8 * core.SlabClassBytesMax

	// burstAbove is what memory.limit keeps from bursts: a small broker's heap needs it.
	burstAbove = 1 << 30

	// readsMin holds a largest answer that is read while one is sent.
	readsMin = 2 * core.SlabClassBytesMax

	// creditMin keeps a few large frames under way on a link; creditMax lasts for 25 ms of a
	// network of 10 Gbit/s.
	creditMin = 4 << 20
	creditMax = 32 << 20

	// readsLeast is address space for a largest batch there can be: one may have been stored
	// while larger ones were allowed. It takes no memory until such a one is read.
	readsLeast = core.SlabBytesMax + core.SlabClassBytesMax
)

// ingestLeast is what the arena of a pair needs for the largest batches that the operator
// allows: room for two of them, or for one where so many pairs have to share so little.
func ingestLeast(c *core.Config, pairs int64) int64 {
	slab := int64(core.SlabClassBytes(core.BatchRoomBytes + int(c.Producer.MaxBatchBytes)))
	if slab <= core.SlabClassBytesMax {
		return ingestMin
	}
	return max(slab+core.SlabClassBytesMax, min(2*slab, int64(c.Memory.Limit)/2/pairs))
}

// share divides: a quarter of the limit for batches on their way in, the tail
// cache as configured, and an eighth for reads and journal groups.
//
// A quarter of that eighth is for reads alone. The tails of a busy producer take
// what comes free, of whatever size, and a read needs a whole block: beside such a
// producer a reader of old records would be refused for as long as it sends.
//
// The cache keeps a large batch in the slab that it came in, which is the ingest
// arena's. A cache that may hold as much as those arenas would leave no room for
// the next batch, and would never have a reason to give something up: producers
// would be refused for good. So it keeps at most half of them.
func share(c *core.Config) budget {
	shards, pairs := int64(c.Broker.Shards), int64(c.Broker.Shards)*int64(c.Broker.Reactors)
	limit := int64(c.Memory.Limit)
	b := budget{
		ingest: max(ingestLeast(c, pairs), int64(c.IngestBytes())),
		hold:   max(localMin, limit/4/shards),
	}
	b.cache = min(int64(c.Storage.TailCache)/shards, b.ingest*int64(c.Broker.Reactors)/2)
	b.reads = max(readsMin, limit/32/shards)
	b.local = max(localMin, b.cache+limit/8/shards-b.reads)
	if c.Cluster.Enabled() { // a sixteenth, for two nodes that send at once
		b.links = max(2*creditMin, limit/16/shards)
		b.credit = uint32(min(b.links/2, creditMax))
	} else { // most for large batches, which also use what the cache leaves of ingest
		part := max(0, limit-burstAbove) / 16
		b.ingest += 4 * part / pairs
		b.local += part / shards
		b.burst = 6 * part / shards
	}
	return b
}

// heapShareMin: the Go heap is left at least this part of memory.limit.
const heapShareMin = 4

// HeapBytes is what memory.limit leaves to the Go heap beside the arenas, whose memory
// the collector does not see.
func HeapBytes(c *core.Config) int64 {
	b := share(c)
	shards, pairs := int64(c.Broker.Shards), int64(c.Broker.Shards)*int64(c.Broker.Reactors)
	limit := int64(c.Memory.Limit)
	return max(limit-b.ingest*pairs-(b.local+b.reads+b.links)*shards, limit/heapShareMin)
}
