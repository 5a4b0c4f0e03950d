package reactor

import "github.com/pulsemq/pulsemq/core"

// budget divides memory.limit. The remainder is for the Go heap: code, metadata, histograms and
// connection buffers.
type budget struct {
	ingest int64 // arena per reactor and shard, for incoming batches
	local  int64 // a shard's own arena: tail cache, journal groups, reads
	reads  int64 // a shard's arena for reads only, in case log tails fill local
	cache  int64 // part of local that keeps written frames for readers
	hold   int64 // limit for a machine's batches and responses
	burst  int64 // memory that durability-none topics may use beyond the cache, in ingest and local
	// schedule is port.Options.ScheduleBytes; only a simulation sets it.
	schedule int64

	// Cluster nodes only.
	links  int64  // arena per shard, holding other nodes' batches until its next turn
	credit uint32 // bytes that one link may have in flight to this node
}

const (
	// ingestMin holds two slabs of the largest class, so that one can be filled while one is read.
	ingestMin = 2 * core.SlabClassBytesMax

	// localMin holds the in-flight journal groups, a maximum-size tail slab and a few reads.
	localMin = 8 * core.SlabClassBytesMax

	// burstAbove is the part of memory.limit that bursts cannot use, because a small broker's heap
	// needs it.
	burstAbove = 1 << 30

	// readsMin holds two maximum-size responses: one being read and one being sent.
	readsMin = 2 * core.SlabClassBytesMax

	// creditMin keeps a few large frames in flight on a link. creditMax covers 25 ms at 10 Gbit/s.
	creditMin = 4 << 20
	creditMax = 32 << 20

	// readsLeast is enough address space for the largest possible batch, which may have been stored
	// when the limit was higher. It uses no memory until such a batch is read.
	readsLeast = core.SlabBytesMax + core.SlabClassBytesMax
)

// ingestLeast returns the arena size that a reactor-shard pair needs for the largest configured
// batch: room for two, or for one if there are too many pairs for the memory limit.
func ingestLeast(c *core.Config, pairs int64) int64 {
	slab := int64(core.SlabClassBytes(core.BatchRoomBytes + int(c.Producer.MaxBatchBytes)))
	if slab <= core.SlabClassBytesMax {
		return ingestMin
	}
	return max(slab+core.SlabClassBytesMax, min(2*slab, int64(c.Memory.Limit)/2/pairs))
}

// share divides memory.limit: a quarter for incoming batches, the configured tail cache, and an
// eighth for reads and journal groups.
//
// A quarter of that eighth is for reads only. A busy producer's tails take any memory that becomes
// free, while a read needs a whole block, so reads of old records would otherwise be rejected for
// as long as the producer sends.
//
// The cache keeps a large batch in its original slab, which belongs to an ingest arena. If the
// cache could fill those arenas, it would leave no room for the next batch and never need to evict,
// so producers would be rejected forever. It is therefore limited to half of them.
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
	} else { // mostly for large batches, which also use the rest of ingest
		part := max(0, limit-burstAbove) / 16
		b.ingest += 4 * part / pairs
		b.local += part / shards
		b.burst = 6 * part / shards
	}
	return b
}

// heapShareMin guarantees the Go heap at least 1/heapShareMin of memory.limit.
const heapShareMin = 4

// HeapBytes returns the part of memory.limit left for the Go heap after the arenas, which the
// garbage collector does not see.
func HeapBytes(c *core.Config) int64 {
	b := share(c)
	shards, pairs := int64(c.Broker.Shards), int64(c.Broker.Shards)*int64(c.Broker.Reactors)
	limit := int64(c.Memory.Limit)
	return max(limit-b.ingest*pairs-(b.local+b.reads+b.links)*shards, limit/heapShareMin)
}
