package main

import (
	"context"
	"log/slog"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// heapCheckEvery is how often the garbage collector's limit is compared with the live heap.
const heapCheckEvery = 2 * time.Second

// memory is the division of memory.limit, and the pool that its budgets share.
type memory struct {
	plan *core.MemoryPlan
	pool *core.MemoryPool
}

// limitMemory divides memory.limit and sets the garbage collector's limit.
func limitMemory(c *core.Config, log *slog.Logger) memory {
	warnOfSmallMemory(c, log)
	plan := core.PlanMemory(c)
	debug.SetMemoryLimit(int64(plan.Heap))
	return memory{plan, core.NewMemoryPool(plan.Pool)}
}

// keepHeadroom raises the garbage collector's limit while the live heap is close to it or above it,
// which many partitions or message IDs can cause. The collector would otherwise run all the time
// without freeing anything. It returns when ctx ends.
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
		debug.SetMemoryLimit(int64(max(m.plan.Heap, min(previous, needed)))) // ignore a brief peak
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

// warnOfSmallMemory reports a limit that is valid, but smaller than the sum of the minimum budgets.
func warnOfSmallMemory(c *core.Config, log *slog.Logger) {
	if needed := core.MemoryLimitNeeded(*c); needed > c.Memory.Limit {
		log.Warn("the broker can exceed memory.limit under heavy load: raise the limit to the size shown in the needed field, or lower broker.shards, broker.reactors or network.max-connections",
			"memory_limit", c.Memory.Limit.String(), "needed", needed.String(),
			"shards", c.Broker.Shards, "reactors", c.Broker.Reactors)
	}
}
