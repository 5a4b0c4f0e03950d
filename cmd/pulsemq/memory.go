package main

import (
	"context"
	"log/slog"
	"math"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/loop"
	"github.com/pulsemq/pulsemq/shard/port"
)

// heapCheckEvery is how often the garbage collector's limit is compared with the live heap.
const heapCheckEvery = time.Second

// memory is the division of memory.limit, and the pool that its budgets share.
type memory struct {
	plan  *core.MemoryPlan
	pool  *core.MemoryPool
	state *port.StateMemory

	arenaBytes    int                        // the planned size of all arenas
	spareBytesMax int                        // the most of it that garbage may use
	node          *atomic.Pointer[loop.Node] // holds nil until the shards have started
}

// limitMemory divides memory.limit and sets the garbage collector's limit.
func limitMemory(c *core.Config, log *slog.Logger) memory {
	warnOfSmallMemory(c, log)
	plan := core.PlanMemory(c)
	debug.SetMemoryLimit(int64(plan.Heap))
	pool := core.NewMemoryPool(plan.Pool)
	return memory{plan: plan, pool: pool, state: port.NewStateMemory(plan, c.Broker.Shards, pool),
		arenaBytes:    c.Broker.Shards * (c.Broker.Reactors*int(plan.Ingest) + int(plan.Local+plan.Reads+plan.Links)),
		spareBytesMax: int(c.Memory.Limit / 12), node: new(atomic.Pointer[loop.Node])}
}

// heapMax returns the memory that the heap can have now. A heap that is full of state would be collected
// all the time, so its garbage may use some of what the arenas have not touched. That is only a small part
// of the limit, because the arenas can grow before the next check.
func (m memory) heapMax() int {
	heap := m.state.HeapMax()
	untouched := m.arenaBytes + m.plan.Heap - heap
	if node := m.node.Load(); node != nil {
		untouched -= int(node.Memory().ResidentBytes)
	}
	return heap + min(max(0, untouched/2), m.spareBytesMax)
}

// keepHeadroom adjusts the garbage collector's limit to the memory that the heap has now. It also raises
// that limit while the live heap is close to it or above it, as after a restart with a lower memory.limit.
// The collector would otherwise run all the time without freeing anything. It returns when ctx ends.
func (m memory) keepHeadroom(ctx context.Context) {
	ticker := time.NewTicker(heapCheckEvery)
	defer ticker.Stop()
	for previous := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		needed := heapNeeded()
		debug.SetMemoryLimit(int64(max(m.heapMax(), min(previous, needed)))) // ignore a brief peak
		previous = needed
	}
}

// heapNeeded returns the smallest limit that lets the live heap grow by an eighth between collections.
func heapNeeded() int {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		// The runtime's own memory also counts toward the limit.
		{Name: "/memory/classes/heap/stacks:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/metadata/mspan/inuse:bytes"},
		{Name: "/memory/classes/metadata/other:bytes"},
		{Name: "/memory/classes/other:bytes"},
	}
	metrics.Read(samples)
	needed := samples[0].Value.Uint64() / 8
	for _, s := range samples {
		needed += s.Value.Uint64()
	}
	return int(needed)
}

// warnOfSmallMemory reports a limit that cannot pay for all of remote.memory. Release 0.3 ran with
// remote.memory on top of the limit, so this is no error.
func warnOfSmallMemory(c *core.Config, log *slog.Logger) {
	if counted := core.Size(core.PlanMemory(c).Tiering); c.Remote.URL != "" && counted < c.Remote.Memory {
		needed := core.Size(math.Ceil(float64(c.Memory.Limit/core.MiB)*float64(c.Remote.Memory)/float64(counted))) * core.MiB
		log.Warn("the broker can exceed memory.limit under heavy load: raise the limit to the size shown in the needed field, or lower remote.memory or broker.shards",
			"memory_limit", c.Memory.Limit.String(), "needed", needed.String(),
			"shards", c.Broker.Shards, "reactors", c.Broker.Reactors)
	}
}
