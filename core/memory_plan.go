package core

// MemoryPlan divides memory.limit. Every budget that is derived from the limit is defined here.
//
// The arenas hold batches outside the Go heap, and have fixed sizes. Each use of the heap has a
// MemoryBudget: a small guaranteed amount, and a maximum that it can reach by borrowing from a shared
// pool. The maximums add up to more than the limit, but the guaranteed amounts and the pool do not.
//
// Message IDs are the exception. A shard always accepts up to Hold bytes of them, as release 0.2
// does, and they stay until they expire. They count against the pool only up to IDs.Max, so that
// they can't keep it empty.
//
// Invariant: Total() <= memory.limit, unless the minimum sizes alone exceed the limit.
type MemoryPlan struct {
	// Arenas. Each reactor's arena has Ingest bytes for each shard. The others are per shard.
	Ingest int64 // incoming batches
	Local  int64 // the tail cache, journal writes and reads
	Reads  int64 // reads only, in case log tails fill Local
	Links  int64 // batches from other nodes; 0 on a standalone broker

	// Limits on the use of the arenas, which add nothing to the total.
	Cache   int64 // per shard: frames that wait to be written, or are kept for readers
	History int64 // per shard: older frames that are kept for readers, in addition to Cache
	Hold    int64 // per shard: unacknowledged batches and unsent responses
	Burst   int64 // per shard: what durability-none topics may use beyond the cache
	Windows int64 // per reactor: the flow-control windows of native connections
	// IngestGuaranteed is the part of Ingest that other shards cannot borrow.
	IngestGuaranteed int64

	// Heap is the garbage collector's limit. It contains everything below.
	Heap int

	// Budgets of each reactor.
	Requests      MemoryBudget // large requests, while they are decoded and until they are answered
	SmallRequests MemoryBudget // small native requests
	KafkaInput    MemoryBudget // Kafka requests that are arriving or queued, excluding batches
	Unsent        MemoryBudget // responses that clients have not read

	// Budgets of each shard.
	IDs       MemoryBudget // message IDs for deduplication
	Scheduled int          // for sorting scheduled messages, and as much again for reading them

	// Budgets of the process.
	Inspection       MemoryBudget // batches that workers decompress to check them
	AdminConnections MemoryBudget
	API              MemoryBudget // bodies, responses, searches and tails
	APIBatches       MemoryBudget // batches that the HTTP API decompresses
	Pool             int

	// Connections is network.max-connections, or fewer if TLS needs too much memory for that many.
	Connections int

	connectionBytes, state, garbage int
	shards, reactors                int
}

// MemoryBudget is the memory for one use of the heap, in bytes.
type MemoryBudget struct {
	Guaranteed int // guaranteed
	Max        int // including what it borrows from the pool
}

const (
	// programBytes covers the executable's pages, which the garbage collector does not count.
	programBytes = 24 << 20
	// stateBytesMin covers the runtime, the API's routes, metrics, and about 2,000 partitions.
	stateBytesMin = 10 << 20
	// poolBytesMin lets the API read its largest body.
	poolBytesMin = 26 << 20

	// An idle connection uses plainConnectionBytes. One that has read a full TLS record uses
	// tlsConnectionBytes.
	plainConnectionBytes = 2 << 10
	tlsConnectionBytes   = 32 << 10

	// ingestMin holds two slabs of the largest class, so that one can be filled while one is read.
	ingestMin = 2 * SlabClassBytesMax
	// localMin holds the in-flight journal writes, a maximum-size tail slab and a few reads.
	localMin = 8 * SlabClassBytesMax
	// readsMin holds two maximum-size responses: one being read and one being sent.
	readsMin = 2 * SlabClassBytesMax
	// linksMin keeps a few large frames in flight from each of two nodes.
	linksMin = 8 << 20

	// burstAbove is the part of memory.limit that bursts cannot use, because a small broker's heap
	// needs it.
	burstAbove = 1 << 30

	// spareIngestAbove is the memory.limit above which incoming batches can do with an eighth of the
	// additional memory instead of a quarter. An eighth holds all flow-control windows.
	spareIngestAbove = 16 * GiB
)

// Total returns the most memory that the broker uses if every budget is full.
func (p *MemoryPlan) Total() int {
	return programBytes + p.arenas() + p.garbage + p.state + p.Connections*p.connectionBytes +
		p.reactors*(p.Requests.Guaranteed+p.SmallRequests.Guaranteed+
			p.KafkaInput.Guaranteed+p.Unsent.Guaranteed) +
		p.shards*(p.IDs.Guaranteed+2*p.Scheduled) +
		p.Inspection.Guaranteed + p.AdminConnections.Guaranteed + p.API.Guaranteed +
		p.APIBatches.Guaranteed + p.Pool
}

func (p *MemoryPlan) arenas() int {
	return p.shards * (p.reactors*int(p.Ingest) + int(p.Local+p.Reads+p.Links))
}

// PlanMemory divides a configuration's memory.limit.
func PlanMemory(c *Config) *MemoryPlan {
	const mib = 1 << 20
	p := &MemoryPlan{shards: max(1, c.Broker.Shards), reactors: max(1, c.Broker.Reactors)}
	p.planArenas(c)
	limit := int(c.Memory.Limit)
	p.Heap = max(limit-programBytes-p.arenas(), (limit-p.shards*int(p.History))/4)
	p.garbage, p.state = p.Heap/5, max(stateBytesMin, p.Heap/16)
	p.Connections, p.connectionBytes = c.Network.MaxConnections, plainConnectionBytes
	if c.ClientTLS() {
		p.connectionBytes = tlsConnectionBytes
		p.Connections = min(p.Connections, max(limit-p.arenas(), limit/4)/4/tlsConnectionBytes)
	}
	reactor, shard := limit/p.reactors, limit/p.shards
	p.Scheduled = max(4*mib, shard/64)

	// A budget is guaranteed 1/64 of its maximum, but no less than its minimum.
	table := []struct {
		budget   *MemoryBudget
		min, max int
	}{
		{&p.Requests, 2 * mib, max(reactor/8, 16*mib)},
		{&p.SmallRequests, 1 * mib, max(reactor/16, 16*mib)},
		{&p.KafkaInput, 2 * mib, 64 * mib},
		{&p.Unsent, 4 * mib, max(reactor/2, 4*int(c.Network.SendBufferMax))},
		{&p.IDs, 1 * mib, int(p.Hold)},
		{&p.Inspection, 4 * mib, DecompressedBytesMax},
		{&p.AdminConnections, 4 * mib, 128 * mib},
		{&p.API, 6 * mib, max(limit/8, 32*mib)},
		{&p.APIBatches, 1 * mib, limit / 8},
	}
	for _, row := range table {
		row.budget.Guaranteed = max(row.min, row.max/64)
	}
	p.Pool = max(programBytes+p.arenas()+p.Heap-p.Total(), poolBytesMin, p.Heap/8)
	for _, row := range table {
		row.budget.Max = min(row.max, row.budget.Guaranteed+p.Pool)
	}
	p.IDs.Max = min(p.IDs.Max, p.IDs.Guaranteed+(p.Pool-max(poolBytesMin, p.Pool/4))/p.shards)
	return p
}

// planArenas uses a quarter of the limit for incoming batches, the configured tail cache, an eighth
// for reads and journal writes, and a sixteenth for a cluster's links.
//
// A quarter of that eighth is for reads only. A busy producer's tails take any memory that becomes
// free, while a read needs a whole block, so reads of old records would otherwise be rejected for
// as long as the producer sends.
//
// A tail cache above a sixteenth of the limit is paid for by what incoming batches can spare, then
// by bursts, and then by the heap.
func (p *MemoryPlan) planArenas(c *Config) {
	limit, shards, reactors := int64(c.Memory.Limit), int64(p.shards), int64(p.reactors)
	pairs := shards * reactors
	cache := min(int64(c.Storage.TailCache), limit/tailCacheShare)
	history := int64(c.Storage.TailCache) - cache
	spared := min(history, int64(spareIngest(c.Memory.Limit)))
	var part int64 // a fifth of the memory for bursts
	if c.Cluster.Enabled() {
		p.Links = max(linksMin, limit/16/shards)
	} else {
		part = max(0, (limit-burstAbove)/16-(history-spared)/5)
	}
	// Bursts are mostly large batches, which stay in Ingest.
	p.Ingest = max(minIngestBytes(c, pairs), (limit/4-spared+4*part)/pairs)
	largest := int64(SlabClassBytes(BatchRoomBytes + int(c.LargestBatch())))
	p.IngestGuaranteed = max(p.Ingest/2, largest)
	p.Windows = limit / 16 / reactors // their batches can be in slabs of twice the size
	p.Hold = max(localMin, limit/4/shards)
	p.Cache, p.History = cache/shards, history/shards
	p.Reads = max(readsMin, limit/32/shards)
	p.Local = max(localMin, p.Cache+limit/8/shards-p.Reads) + p.History + part/shards
	p.Burst = 6 * part / shards
}

// spareIngest returns the memory that incoming batches can leave to the tail cache.
func spareIngest(limit Size) Size { return max(0, limit-spareIngestAbove) / 8 }

// defaultTailCache returns the largest tail cache that takes nothing from bursts or the heap.
func defaultTailCache(limit Size) Size {
	return max(tailCacheMin, (limit/tailCacheShare+spareIngest(limit))/MiB*MiB)
}

// minIngestBytes returns the arena size that a reactor-shard pair needs for the largest configured
// batch: room for two, or for one if there are too many pairs for the memory limit.
func minIngestBytes(c *Config, pairs int64) int64 {
	slab := int64(SlabClassBytes(BatchRoomBytes + int(c.Producer.MaxBatchBytes)))
	if slab <= SlabClassBytesMax {
		return ingestMin
	}
	return max(slab+SlabClassBytesMax, min(2*slab, int64(c.Memory.Limit)/2/pairs))
}

// IngestBytes is a quarter of memory.limit, divided among the pairs of a shard and a reactor.
func (c *Config) IngestBytes() Size {
	return c.Memory.Limit / 4 / Size(max(1, c.Broker.Shards*c.Broker.Reactors))
}

// MemoryLimitNeeded returns memory.limit if the plan fits in it. Otherwise it returns the smallest
// larger limit that does with the same shards, reactors and connections, in steps of 16 MiB.
func MemoryLimitNeeded(c Config) Size {
	const step = 16 * MiB
	for PlanMemory(&c).Total() > int(c.Memory.Limit) {
		c.Memory.Limit = (c.Memory.Limit/step + 1) * step
		c.Storage.TailCache = max(c.Storage.TailCache, defaultTailCache(c.Memory.Limit))
	}
	return c.Memory.Limit
}
