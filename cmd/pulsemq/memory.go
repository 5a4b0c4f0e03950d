package main

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/loop"
)

// brokerMemory is the division of memory.limit, and the pool that its budgets share.
type brokerMemory struct {
	plan  *core.MemoryPlan
	pool  *memory.Pool
	state *ledger.StateMemory
	node  *atomic.Pointer[loop.Node] // holds nil until the shards have started
}

// limitMemory divides memory.limit and sets the garbage collector's limit.
func limitMemory(c *core.Config, log *slog.Logger) brokerMemory {
	fitSettings(c, log)
	plan := core.PlanMemory(c)
	debug.SetMemoryLimit(int64(plan.Heap))
	pool := memory.NewPool(plan.Plan)
	return brokerMemory{plan: plan, pool: pool, state: ledger.NewStateMemory(plan, c.Broker.Shards, pool),
		node: new(atomic.Pointer[loop.Node])}
}

// keepHeadroom measures the heap and applies memory.Split.Headroom until ctx ends.
func (m brokerMemory) keepHeadroom(ctx context.Context) {
	var samples memory.HeapSamples
	for wait := memory.HeapCheckEvery; core.Sleep(ctx, wait); {
		samples.Add(measureHeap())
		var arenasResident int64
		if node := m.node.Load(); node != nil {
			arenasResident = node.Memory().ResidentBytes
		}
		headroom := m.state.CheckHeap(samples, arenasResident)
		debug.SetMemoryLimit(int64(headroom.CollectorLimit))
		wait = headroom.NextCheck
	}
}

// measureHeap returns the size of the live heap, and of the runtime's own memory.
func measureHeap() (live, overhead int) {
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
	for _, s := range samples[1:] {
		overhead += int(s.Value.Uint64())
	}
	return int(samples[0].Value.Uint64()), overhead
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
