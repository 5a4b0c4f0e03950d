package core

import "github.com/pulsemq/pulsemq/core/memory"

// MemoryPlan divides memory.limit.
//
// The arenas hold batches outside the Go heap, and have fixed sizes. Each use of the heap has a budget
// in package memory: a small guaranteed amount, and a maximum that it can reach by borrowing from a shared
// pool. The maximums add up to more than the limit, but the guaranteed amounts and the pool do not.
//
// State, such as partitions, producers and groups, cannot be given back on demand. It has a limit of
// its own, and takes its memory first from the pool, then from the arenas for incoming batches, and
// then from the pool again. See ADR 10.
//
// Invariant: Total() <= memory.limit, and Total() plus all overdrafts is at most 110% of it. FitMemory makes
// that true of every valid configuration.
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

	// IngestLendable is how much of all reactors' arenas may go to the heap instead.
	IngestLendable int
	// If the heap needs more than its part of the plan, the arenas shrink: first Local by up to LocalYield per shard, and
	// then Ingest down to IngestKept, which holds the largest batches. While the pool is exhausted, it keeps only IngestMin.
	LocalYield, IngestKept, IngestMin int64

	// Heap is the garbage collector's limit while the arenas lend nothing.
	Heap int

	// Rings is the heap that is set aside for the rings between threads. It is less than they need only if the
	// shards have little memory. The arenas then shrink to pay for the rest.
	Rings int

	memory.Plan

	// Limits on state, which the pool and IngestLendable pay for.
	State            int // everything that the shards' ledgers admit
	TransactionalIDs int // in addition to State
	Scheduled        int // per shard: for sorting scheduled messages, and as much again for reading them
	Tiering          int // remote.memory, or as much of it as the limit can pay for
	TieringInState   int // the part of Tiering that is taken from State
	StateInPool      int // what state takes from the pool before it turns to the arenas

	// Recovery is what each shard may use at startup to list the frames that it replays. The arenas and the
	// pool are still unused then.
	Recovery int

	// Connections is network.max-connections, or fewer if the limit can't pay for that many.
	// Each takes ConnectionBytes from the pool.
	Connections, ConnectionBytes int

	garbage        int
	process        memory.Process
	largestBatches int64 // how many each reactor can receive for each shard at a time
}

const (
	// programBytes covers the executable's pages, which the garbage collector does not count.
	programBytes = 24 << 20
	// runtimeBytes covers the runtime and the API's routes.
	runtimeBytes = 3 << 20
	// ringBytesMin covers the rings of one shard and one reactor.
	ringBytesMin = 3 << 20
	// apiBytesMin lets the API read its largest body while a few connections are open.
	apiBytesMin = 34 << 20

	// An idle connection uses plainConnectionBytes. One that has read a full TLS record uses
	// tlsConnectionBytes.
	plainConnectionBytes = 2 << 10
	tlsConnectionBytes   = 32 << 10

	// Automatic thread counts leave room for usualConnections. Explicit ones must leave connectionsMin.
	usualConnections = 10_000
	connectionsMin   = 1000

	// tieringMin is one arena block for a shard's uploads, and one for its downloads.
	tieringMin = 2 * SlabClassBytesMax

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

// These divide memory.limit. A share of n is 1/n.
const (
	ingestShare       = 4
	spareIngestShare  = 8 // of the memory above spareIngestAbove
	largeBatchesShare = 2 // how far Ingest grows to hold several of the largest batches
	windowsShare      = 16
	holdShare         = 4
	diskShare         = 8  // for reads and journal writes
	readsShare        = 32 // for reads only, and part of diskShare
	linksShare        = 16

	heapMinShare          = 4
	recoveryShare         = 4
	scheduledShare        = 64
	poolReserveShare      = 16
	transactionalIDsShare = 32
	stateMinShare         = 10
	stateMaxSixteenths    = 5
	tieringMaxSixteenths  = 3

	// excessShare gives how far the manual allows the broker to exceed the limit.
	excessShare = 10
)

// These divide other amounts.
const (
	ingestGuaranteedShare = 2 // of Ingest, which other shards can't borrow
	ingestUnlentShare     = 2 // of Ingest, which state can't borrow
	ingestMinShare        = 8 // of Ingest, which it keeps in any shortage
	tlsShare              = 4 // of the heap, for TLS connections
	poolKeptShare         = 4 // of the pool, which state takes only after the arenas' loan
	ringsInLocalShare     = 2 // of what Local has beyond its cache and its minimum, the most that rings take
	stateKeptShare        = 2 // of State, which tiered storage leaves unless it lacks its minimum
	tieringInStateThirds  = 2 // of State, the most that tiered storage takes

	// Memory for bursts comes in parts, each 1/burstPartShare of the limit above burstAbove. Ingest gets
	// burstIngestParts, and Local gets one. Bursts may hold burstHeldParts.
	burstPartShare   = 16
	burstIngestParts = 4
	burstParts       = burstIngestParts + 1
	burstHeldParts   = 6

	// shrinkToEighths is what remains of a setting after each attempt to make the plan fit.
	shrinkToEighths = 7
)

// Total returns the most memory that the broker uses if every budget is full, and none overdraws.
func (p *MemoryPlan) Total() int {
	return programBytes + p.arenas() + p.garbage + runtimeBytes + p.Rings + p.Guaranteed(p.process) + p.Pool
}

// Split returns the plan's division between the heap and the arenas.
func (p *MemoryPlan) Split() memory.Split {
	return memory.Split{Limit: p.process.Limit, Heap: p.Heap, Arenas: p.arenas()}
}

func (p *MemoryPlan) arenas() int {
	return p.process.Shards * (p.process.Reactors*int(p.Ingest) + int(p.Local+p.Reads+p.Links))
}

// PlanMemory divides a configuration's memory.limit. If the settings don't fit, it shrinks the tail cache to its
// default, then the room for large batches, and then the number of connections. If they still don't fit, the
// plan's total exceeds the limit.
func PlanMemory(config *Config) *MemoryPlan {
	c, least, largestBatches := *config, config.withSmallBudgets(connectionsMin), int64(2)
	smallest := planMemory(least, 1)
	for {
		switch p := planMemory(&c, largestBatches); {
		case p.Total() <= int(c.Memory.Limit) || smallest.Total() > int(c.Memory.Limit):
			return p
		case c.Storage.TailCache > least.Storage.TailCache:
			c.Storage.TailCache = max(least.Storage.TailCache, c.Storage.TailCache/8*shrinkToEighths/MiB*MiB)
		case largestBatches > 1:
			largestBatches--
		default:
			c.Network.MaxConnections = max(least.Network.MaxConnections, p.Connections/8*shrinkToEighths)
		}
	}
}

// withSmallBudgets returns a copy with at most the default tail cache and the given number of connections.
func (c Config) withSmallBudgets(connections int) *Config {
	c.Storage.TailCache = min(c.Storage.TailCache, defaultTailCache(c.Memory.Limit))
	c.Network.MaxConnections = min(c.Network.MaxConnections, connections)
	return &c
}

func planMemory(c *Config, largestBatches int64) *MemoryPlan {
	const mib = 1 << 20
	p := &MemoryPlan{Rings: ringBytesMin, largestBatches: largestBatches, process: memory.Process{
		Limit: int(c.Memory.Limit), SendBuffer: int(c.Network.SendBufferMax),
		Shards: max(1, c.Broker.Shards), Reactors: max(1, c.Broker.Reactors)}}
	p.planArenas(c)
	limit := int(c.Memory.Limit)
	p.Heap = max(limit-programBytes-p.arenas(), (limit-p.process.Shards*int(p.History))/heapMinShare)
	p.garbage = p.Heap / memory.GarbageShare
	p.Connections, p.ConnectionBytes = c.Network.MaxConnections, plainConnectionBytes
	if c.ClientTLS() {
		p.ConnectionBytes = tlsConnectionBytes
		p.Connections = min(p.Connections, max(limit-p.arenas(), limit/heapMinShare)/tlsShare/tlsConnectionBytes)
	}
	shard := limit / p.process.Shards
	p.Scheduled, p.Recovery = max(4*mib, shard/scheduledShare), shard/recoveryShare

	p.Guarantee(p.process, p.Heap)
	p.planPool(c)
	if p.planRings(c); p.Total() <= limit {
		p.Heap = limit - programBytes - p.arenas() // the minimum is only for a plan that does not fit
	}
	// The pool's overdraft gets what the other overdrafts leave of the 10% that the manual allows above the limit.
	p.Overdraft = max(0, limit/excessShare-memory.StateOverdrafts(p.State)-p.process.Essential())
	p.planLateGrowth()
	p.SetMaximums(p.process)
	return p
}

// planLateGrowth provides for connections and state that arrive after requests have emptied the pool. The arenas
// shrink to pay for them. If that is not enough, the pool sets memory aside for connections, which can't be rejected.
func (p *MemoryPlan) planLateGrowth() {
	connections := p.Connections * p.ConnectionBytes
	left := p.arenaYield() - connections
	each := min(max(0, p.Overdraft-left), connections, p.Pool-p.poolMin()) / p.process.Reactors
	p.StateShortage = min(max(0, left+each*p.process.Reactors), p.Overdraft)
	p.Budgets[memory.Connections].Guaranteed = each
	p.Pool -= each * p.process.Reactors
}

// arenaYield returns the most that the arenas can give up for the heap.
func (p *MemoryPlan) arenaYield() int {
	return p.process.Shards * (int(p.LocalYield) + p.process.Reactors*int(p.Ingest-p.IngestMin))
}

func (p *MemoryPlan) poolMin() int { return apiBytesMin - p.Budgets[memory.APIBodies].Guaranteed }

// planPool gives the pool the memory that is left, and sets the limits on state. State gets 5/16 of
// the limit if there is enough, and never less than 1/10.
func (p *MemoryPlan) planPool(c *Config) {
	limit, pairs := int(c.Memory.Limit), int64(p.process.Shards*p.process.Reactors)
	poolMin, spare := p.poolMin(), limit-p.Total()

	// Incoming batches keep half of their memory, however much state there is. What the pool's minimum needs of the
	// other half is moved to the heap right away.
	lendable := p.Ingest - max(p.Ingest/ingestUnlentShare, p.minIngestBytes(c, pairs))
	moved := min(lendable, (int64(max(0, poolMin-spare))+pairs-1)/pairs)
	p.Ingest, spare = p.Ingest-moved, spare+int(moved*pairs)
	p.IngestGuaranteed = min(p.IngestGuaranteed, p.Ingest)
	p.IngestLendable = int((lendable - moved) * pairs)
	p.IngestMin = max(p.Ingest/ingestMinShare, ingestMin)
	largest := int64(SlabClassBytes(BatchRoomBytes+int(c.LargestBatch()))) + SlabClassBytesMax
	p.IngestKept = min(max(p.IngestMin, p.minIngestBytes(c, pairs), largest), p.Ingest+moved-lendable)

	// However much state there is, the pool keeps a reserve for connections and requests.
	reserve := max(limit/poolReserveShare, p.Connections*p.ConnectionBytes)
	p.TransactionalIDs = limit / transactionalIDsShare
	needed := reserve + p.TransactionalIDs - p.IngestLendable
	p.State = min(max(spare-needed, limit/stateMinShare), limit/16*stateMaxSixteenths)
	p.Pool = max(spare, poolMin, needed+p.State)
	p.StateInPool = max(0, p.Pool-max(poolMin, reserve, p.Pool/poolKeptShare))

	// Tiered storage can take half of the memory for state, or a little more to reach its minimum.
	p.Tiering = min(int(min(c.Remote.Memory, tieringMax(c.Memory.Limit))), p.Pool-needed-p.State/stateKeptShare)
	p.Tiering = max(p.Tiering, p.process.Shards*tieringMin)
	p.TieringInState = min(max(0, needed+p.State+p.Tiering-p.Pool), p.State/3*tieringInStateThirds)
}

// planRings moves memory from the shards' own arenas to the heap, for the rings of further threads. It changes
// neither the total nor the limits on state, which existing data must fit.
func (p *MemoryPlan) planRings(c *Config) {
	shards := p.process.Shards
	wanted := (max(0, ringBytes(c)-p.Rings) + shards - 1) / shards
	each := min(wanted, int(p.Local-p.LocalYield-localMin)/ringsInLocalShare)
	p.Local -= int64(each)
	p.Rings += each * shards
}

// tieringMax returns the most of a limit that tiered storage can have.
func tieringMax(limit Size) Size { return limit / 16 * tieringMaxSixteenths }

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
	limit, shards, reactors := int64(c.Memory.Limit), int64(p.process.Shards), int64(p.process.Reactors)
	pairs := shards * reactors
	cache := min(int64(c.Storage.TailCache), limit/tailCacheShare)
	history := int64(c.Storage.TailCache) - cache
	spared := min(history, int64(spareIngest(c.Memory.Limit)))
	var part int64 // a fifth of the memory for bursts
	if c.Cluster.Enabled() {
		p.Links = max(linksMin, limit/linksShare/shards)
	} else {
		part = max(0, (limit-burstAbove)/burstPartShare-(history-spared)/burstParts)
	}
	// Bursts are mostly large batches, which stay in Ingest.
	p.Ingest = max(p.minIngestBytes(c, pairs), (limit/ingestShare-spared+burstIngestParts*part)/pairs)
	largest := int64(SlabClassBytes(BatchRoomBytes + int(c.LargestBatch())))
	p.IngestGuaranteed = max(p.Ingest/ingestGuaranteedShare, largest)
	p.Windows = limit / windowsShare / reactors // their batches can be in slabs of twice the size
	p.Hold = max(localMin, limit/holdShare/shards)
	p.Cache, p.History = cache/shards, history/shards
	p.Reads = max(readsMin, limit/readsShare/shards)
	p.Local = max(localMin, p.Cache+limit/diskShare/shards-p.Reads) + p.History + part/shards
	p.LocalYield = min(p.Cache+p.History, p.Local-localMin)
	p.Burst = burstHeldParts * part / shards
}

// spareIngest returns the memory that incoming batches can leave to the tail cache.
func spareIngest(limit Size) Size { return max(0, limit-spareIngestAbove) / spareIngestShare }

// defaultTailCache returns the largest tail cache that takes nothing from bursts or the heap.
func defaultTailCache(limit Size) Size {
	return max(tailCacheMin, (limit/tailCacheShare+spareIngest(limit))/MiB*MiB)
}

// minIngestBytes returns the arena size that a reactor-shard pair needs for the largest configured
// batch: room for largestBatches, or for one if there are too many pairs for the memory limit.
func (p *MemoryPlan) minIngestBytes(c *Config, pairs int64) int64 {
	slab := int64(SlabClassBytes(BatchRoomBytes + int(c.Producer.MaxBatchBytes)))
	if slab <= SlabClassBytesMax {
		return ingestMin
	}
	return max(slab+SlabClassBytesMax, min(p.largestBatches*slab, int64(c.Memory.Limit)/largeBatchesShare/pairs))
}

// IngestBytes is a quarter of memory.limit, divided among the pairs of a shard and a reactor.
func (c *Config) IngestBytes() Size {
	return c.Memory.Limit / ingestShare / Size(max(1, c.Broker.Shards*c.Broker.Reactors))
}

// MemoryLimitNeeded returns memory.limit if the plan fits in it. Otherwise it returns the smallest
// larger limit that does with the same shards, reactors and batch size, in steps of 16 MiB.
func MemoryLimitNeeded(c Config) Size {
	const step = 16 * MiB
	for PlanMemory(&c).Total() > int(c.Memory.Limit) {
		c.Memory.Limit = (c.Memory.Limit/step + 1) * step
		c.Storage.TailCache = max(c.Storage.TailCache, defaultTailCache(c.Memory.Limit))
	}
	return c.Memory.Limit
}

// FitMemory lowers even explicit thread counts until the plan fits in memory.limit. It drops reactors first,
// because a change in the number of shards copies the journals. If one of each is still too many, it raises
// the limit.
func (c *Config) FitMemory() {
	for PlanMemory(c).Total() > int(c.Memory.Limit) {
		switch {
		case c.Broker.Reactors > 1:
			c.Broker.Reactors--
		case c.Broker.Shards > 1:
			c.Broker.Shards--
		default:
			c.Memory.Limit = MemoryLimitNeeded(*c)
		}
	}
}
