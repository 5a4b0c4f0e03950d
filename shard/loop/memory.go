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
	core.MemoryPlan
	schedule int64  // port.Options.ScheduleBytes; only a simulation sets it
	shared   bool   // whether a reactor has one arena for all shards, instead of one for each
	credit   uint32 // bytes that one link may have in flight to this node
}

const (
	// creditMax is the most data in flight on one link. It is enough for 25 ms at 10 Gbit/s.
	creditMax = 32 << 20

	// coldMin is what a shard keeps for downloads from the bucket, whatever the heap needs.
	coldMin = 2 * core.SlabClassBytesMax

	// readsMin is enough address space for the largest possible batch, which may have been stored
	// when the limit was higher. It uses no memory until such a batch is read.
	readsMin = core.SlabBytesMax + core.SlabClassBytesMax
)

// planBudget returns the sizes of a configuration's arenas.
func planBudget(c *core.Config) budget {
	p := core.PlanMemory(c)
	return budget{MemoryPlan: *p, credit: uint32(min(p.Links/2, creditMax)),
		shared: p.Ingest*int64(c.Broker.Shards) >= arena.SharedBytesMin}
}

// reserveIngest reserves a reactor's memory for incoming batches, and returns each shard's share.
func (n *Node) reserveIngest(reactor int) ([]*arena.Share, error) {
	shards, sharing := n.options.Config.Broker.Shards, 1
	if n.budget.shared {
		sharing = shards
	}
	var shares []*arena.Share
	for len(shares) < shards {
		memory, err := arena.New(n.budget.Ingest * int64(sharing))
		if err != nil {
			return nil, err
		}
		n.arenas = append(n.arenas, memory)
		if n.options.Prefault {
			memory.KeepReady(func() int64 { return n.readyIngestBytes(sharing) })
		}
		shares = append(shares, memory.Divide(sharing, n.budget.IngestGuaranteed, slabOrigin(reactor))...)
		if n.options.StateMemory != nil {
			shares[len(shares)-1].Lend(func() int64 { return n.ingestToLend(int64(sharing)) })
		}
	}
	return shares, nil
}

// ingestToLend returns what the heap needs of a reactor's arena that serves some shards.
func (n *Node) ingestToLend(shards int64) int64 {
	const block = core.SlabClassBytesMax
	state, least, threads := n.options.StateMemory, n.budget.IngestKept, n.options.Config.Broker
	if state.PoolExhausted() {
		least = n.budget.IngestMin
	}
	wanted := (state.Lent() + n.shortfallAfterCache()) / int64(threads.Reactors*threads.Shards) * shards
	return min(wanted, max(0, n.budget.Ingest-least)*shards/block*block) // the arena would round up
}

// yieldToHeap makes a shard's arenas shrink while the heap needs more than its part of the plan. The
// local arena gives up as much as its tail cache, and reads gives up the room that readsMin has added.
func (n *Node) yieldToHeap(local, reads *arena.Local) {
	if state, b := n.options.StateMemory, n.budget; state != nil {
		local.Limit(n.shrinking(b.Local, b.Local-b.LocalYield, state.Shortfall.Load))
		reads.Limit(n.shrinking(b.Reads, b.Reads, state.Shortfall.Load))
	}
}

// shrinking returns the limit for an arena that each shard has, and that gives up its part of a shortfall.
func (n *Node) shrinking(planned, least int64, shortfall func() int64) func() int64 {
	shards := int64(n.options.Config.Broker.Shards)
	return func() int64 {
		if bytes := shortfall(); bytes > 0 {
			return max(least, planned-bytes/shards)
		}
		return math.MaxInt64
	}
}

// shortfallAfterCache returns what the heap still lacks once the tail cache is gone. The arenas for incoming batches
// and for downloads make up for that, which costs throughput.
func (n *Node) shortfallAfterCache() int64 {
	if state := n.options.StateMemory; state != nil {
		return max(0, state.Shortfall.Load()-n.budget.LocalYield*int64(n.options.Config.Broker.Shards))
	}
	return 0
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

// publishReadersWaiting tells the reactors whether readers are waiting for the shard's memory.
func (l *Loop) publishReadersWaiting() {
	waiting := l.machine.ReadersWaiting()
	for _, link := range l.links {
		if link.ReadersWaiting.Load() != waiting {
			link.ReadersWaiting.Store(waiting)
		}
	}
}
