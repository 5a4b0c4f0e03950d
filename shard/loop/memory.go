package loop

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/shard/port"
)

// budget holds the sizes of a node's arenas. They come from core.MemoryPlan, unless a simulation
// replaces them.
type budget struct {
	ingest int64 // per reactor and shard, for incoming batches
	local  int64 // a shard's own arena: tail cache, journal writes, reads
	reads  int64 // a shard's arena for reads only, in case log tails fill local
	cache  int64 // part of local that keeps written frames for readers
	hold   int64 // limit for a machine's batches and responses
	burst  int64 // memory that durability-none topics may use beyond the cache, in ingest and local
	// schedule is port.Options.ScheduleBytes; only a simulation sets it.
	schedule int64

	history    int64 // part of local that keeps older frames for readers, in addition to cache
	recovery   int64 // heap for the frames that startup replays
	guaranteed int64 // part of ingest that other shards cannot borrow
	shared     bool  // whether a reactor has one arena for all shards, instead of one for each

	// Cluster nodes only.
	links  int64  // arena per shard, holding other nodes' batches until its next turn
	credit uint32 // bytes that one link may have in flight to this node
}

const (
	// creditMax is the most data in flight on one link. It is enough for 25 ms at 10 Gbit/s.
	creditMax = 32 << 20

	// localMin is what a shard's own arena keeps for journal writes, tails and reads, whatever the heap needs.
	localMin = 8 * core.SlabClassBytesMax

	// readsMin is enough address space for the largest possible batch, which may have been stored
	// when the limit was higher. It uses no memory until such a batch is read.
	readsMin = core.SlabBytesMax + core.SlabClassBytesMax
)

// planBudget returns the sizes of a configuration's arenas.
func planBudget(c *core.Config) budget {
	p := core.PlanMemory(c)
	return budget{history: p.History, recovery: int64(p.Recovery), guaranteed: p.IngestGuaranteed,
		shared: p.Ingest*int64(c.Broker.Shards) >= arena.SharedBytesMin,
		ingest: p.Ingest, local: p.Local, reads: p.Reads, cache: p.Cache, hold: p.Hold,
		burst: p.Burst, links: p.Links, credit: uint32(min(p.Links/2, creditMax))}
}

// reserveIngest reserves a reactor's memory for incoming batches, and returns each shard's share.
func (n *Node) reserveIngest(reactor int) ([]*arena.Share, error) {
	shards, sharing := n.options.Config.Broker.Shards, 1
	if n.budget.shared {
		sharing = shards
	}
	var shares []*arena.Share
	for len(shares) < shards {
		memory, err := arena.New(n.budget.ingest * int64(sharing))
		if err != nil {
			return nil, err
		}
		n.arenas = append(n.arenas, memory)
		shares = append(shares, memory.Divide(sharing, n.budget.guaranteed, slabOrigin(reactor))...)
		if state := n.options.StateMemory; state != nil {
			arenas := int64(n.options.Config.Broker.Reactors * shards / sharing)
			shares[len(shares)-1].Lend(func() int64 { return state.Lent() / arenas })
		}
	}
	return shares, nil
}

// yieldToHeap makes a shard's arenas shrink while the heap needs more than its part of the plan. The
// local arena gives up as much as its tail cache, and reads gives up the room that readsMin has added.
func (n *Node) yieldToHeap(local, reads *arena.Local) {
	state, b, shards := n.options.StateMemory, n.budget, int64(n.options.Config.Broker.Shards)
	if state == nil {
		return
	}
	limit := func(planned, least int64) func() int64 {
		return func() int64 {
			if shortfall := state.Shortfall.Load(); shortfall > 0 {
				return max(least, planned-shortfall/shards)
			}
			return math.MaxInt64
		}
	}
	local.Limit(limit(b.local, max(localMin, b.local-b.cache-b.history)))
	reads.Limit(limit(b.reads, b.reads))
}

// slabOrigin returns the core.Slab.Origin of a reactor's slabs.
func slabOrigin(reactor int) uint8 { return uint8(reactor + 1) }

// limitHeap sets a shard's budgets for heap memory. Without a memory pool, as in a simulation, the
// shard derives its budgets from MemoryBytes.
func (n *Node) limitHeap(o *port.Options) {
	if n.options.Memory != nil {
		p := core.PlanMemory(n.options.Config)
		o.StateMemory, o.ScheduleMemoryBytes = n.options.StateMemory, int64(p.Scheduled)
		o.DecompressBudget = n.options.DecompressBudget
		o.TransactionalIDMemoryBytes = p.TransactionalIDs
		o.Remote.Fit(int64(p.Tiering / o.Shards))
	}
}
