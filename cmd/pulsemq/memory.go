package main

import (
	"log/slog"
	"runtime/debug"

	"github.com/pulsemq/pulsemq/core"
)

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

// warnOfSmallMemory reports a limit that is valid, but smaller than the sum of the minimum budgets.
func warnOfSmallMemory(c *core.Config, log *slog.Logger) {
	if needed := core.MemoryLimitNeeded(*c); needed > c.Memory.Limit {
		log.Warn("the broker can exceed memory.limit under heavy load: raise it to the needed size, or lower broker.shards, broker.reactors or network.max-connections",
			"memory_limit", c.Memory.Limit.String(), "needed", needed.String(),
			"shards", c.Broker.Shards, "reactors", c.Broker.Reactors)
	}
}
