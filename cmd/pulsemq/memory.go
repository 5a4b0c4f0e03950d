package main

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/loop"
)

const (
	// heapCheckEvery is how often the garbage collector's limit is compared with the live heap.
	heapCheckEvery = time.Second
	// fullHeapChecks is how many checks there are in that time once the heap has used half of its memory.
	fullHeapChecks = 10
)

// brokerMemory is the division of memory.limit, and the pool that its budgets share.
type brokerMemory struct {
	plan  *core.MemoryPlan
	pool  *memory.Pool
	state *ledger.StateMemory

	arenaBytes    int                        // the planned size of all arenas
	spareBytesMax int                        // the most of it that garbage may use
	node          *atomic.Pointer[loop.Node] // holds nil until the shards have started
}

// limitMemory divides memory.limit and sets the garbage collector's limit.
func limitMemory(c *core.Config, log *slog.Logger) brokerMemory {
	fitSettings(c, log)
	plan := core.PlanMemory(c)
	debug.SetMemoryLimit(int64(plan.Heap))
	pool := memory.NewPool(plan.Plan)
	return brokerMemory{plan: plan, pool: pool, state: ledger.NewStateMemory(plan, c.Broker.Shards, pool),
		arenaBytes:    c.Broker.Shards * (c.Broker.Reactors*int(plan.Ingest) + int(plan.Local+plan.Reads+plan.Links)),
		spareBytesMax: int(c.Memory.Limit / 12), node: new(atomic.Pointer[loop.Node])}
}

// heapMax returns the memory that the heap can have now. A heap that is full of state would be collected
// all the time, so its garbage may use some of what the arenas have not touched. That is only a small part
// of the limit, because the arenas can grow before the next check.
func (m brokerMemory) heapMax() int {
	heap := m.state.HeapMax()
	untouched := m.arenaBytes + m.plan.Heap - heap
	if node := m.node.Load(); node != nil {
		untouched -= int(node.Memory().ResidentBytes)
	}
	return heap + min(max(0, untouched/2), m.spareBytesMax)
}

// keepHeadroom adjusts the garbage collector's limit to the memory that the heap has now. It also raises
// that limit while the live heap is close to it or above it, as after a restart with a lower memory.limit.
// The collector would otherwise run all the time without freeing anything. The arenas then shrink by
// as much. They start early, because the heap can grow before the next check. It returns when ctx ends.
func (m brokerMemory) keepHeadroom(ctx context.Context) {
	var recent [fullHeapChecks]int
	for i, wait := 0, heapCheckEvery; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		recent[i%len(recent)] = heapNeeded()
		least, most, planned := slices.Min(recent[:]), slices.Max(recent[:]), m.state.HeapMax()
		debug.SetMemoryLimit(int64(max(m.heapMax(), least))) // ignore a brief peak
		m.state.Shortfall.Store(int64(max(0, most+m.plan.Heap/8-planned)))
		if wait = heapCheckEvery; most > planned/2 {
			wait /= fullHeapChecks
		}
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

// checkMemoryFits returns an error if the settings need more than both memory.limit and the machine have.
func checkMemoryFits(c core.Config, available core.Size) error {
	limit := c.Memory.Limit
	if c.FitMemory(); c.Memory.Limit > max(limit, available) {
		return fmt.Errorf("the broker needs %v, but memory.limit is %v and only %v is available: add memory, or lower producer.max-batch-bytes or network.send-buffer-max",
			c.Memory.Limit, limit, available)
	}
	return nil
}

// fitSettings lowers the thread counts and the connection limit to what memory.limit pays for, and reports
// each setting that gets less than it asks for.
func fitSettings(c *core.Config, log *slog.Logger) {
	warn := func(setting string, configured, used any) {
		log.Warn("a setting was lowered to fit memory.limit", "setting", setting, "configured", configured, "used", used)
	}
	configured := *c
	if c.FitMemory(); c.Memory.Limit > configured.Memory.Limit {
		log.Warn("the broker can exceed memory.limit under heavy load: raise the limit to the size shown in the needed field, or lower producer.max-batch-bytes or network.send-buffer-max",
			"memory_limit", configured.Memory.Limit.String(), "needed", c.Memory.Limit.String())
	}
	if c.Broker.Reactors < configured.Broker.Reactors {
		warn("broker.reactors", configured.Broker.Reactors, c.Broker.Reactors)
	}
	if c.Broker.Shards < configured.Broker.Shards {
		warn("broker.shards", configured.Broker.Shards, c.Broker.Shards)
	}
	if most := core.PlanMemory(c).Connections; most < c.Network.MaxConnections {
		if c.ClientTLS() {
			log.Info("the connection limit is lower than network.max-connections because TLS needs more memory; raise memory.limit",
				"max_connections", c.Network.MaxConnections, "served", most)
		} else {
			warn("network.max-connections", c.Network.MaxConnections, most)
		}
		c.Network.MaxConnections = most
	}
	plan := core.PlanMemory(c)
	check := func(setting string, configured, used core.Size) {
		if used+core.MiB <= configured {
			warn(setting, configured.String(), (used / core.MiB * core.MiB).String())
		}
	}
	check("storage.tail-cache", c.Storage.TailCache, core.Size(plan.Cache+plan.History)*core.Size(c.Broker.Shards))
	if c.Remote.URL != "" {
		check("remote.memory", c.Remote.Memory, core.Size(plan.Tiering))
	}
}
