package main

import (
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"slices"

	"github.com/pulsemq/pulsemq/cmd/pulsemq/internal/config"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/thread"
	"github.com/pulsemq/pulsemq/shard/loop"
)

// layout says where the broker's event loops run, and how shards wait for work.
type layout struct {
	// These hold the CPU of each thread, or nil if the kernel decides.
	shards, reactors, links []int
	unpinned                string        // why no thread is pinned, or ""
	allowed                 []int         // all CPUs of the process
	spare                   []int         // the remaining CPUs, if threads are pinned
	workers                 *thread.Group // the worker pool, if there are spare CPUs for it
	spin                    loop.Spin
	ample                   bool // there is no quota, and there are more CPUs than event loops
	shared                  bool // some event loops are pinned to the same CPU
}

// layOutThreads plans the layout for this host, and raises GOMAXPROCS to fit it.
func layOutThreads(c *core.Config, log *slog.Logger) layout {
	allowed, quota := config.Processors()
	cpus := runtime.GOMAXPROCS(0) // unlike len(allowed), this reflects a quota
	runtime.GOMAXPROCS(max(cpus, maxProcs(c, cpus)))
	l := planLayout(c, config.ReadTopology(os.DirFS("/"), allowed), quota)
	isolated := config.IsolatedCPUs(os.DirFS("/"), allowed)
	l, runtimeCPUs := l.forIsolatedCPUs(c, allowed, isolated, quota)
	if !thread.CanPin {
		l = layout{ample: l.ample, unpinned: "this platform doesn't support it"}
	}
	l.allowed = allowed
	l.report(log)
	l.placeRuntime(runtimeCPUs, isolated, log)
	if c.Broker.OptimizeFor == core.OptimizeLatency && (l.reactors == nil || l.shared) {
		log.Warn("broker.optimize-for=latency cannot keep threads spinning, because they are not pinned: that needs broker.pin-threads, no CPU quota below the number of CPUs, and a CPU for each shard and reactor",
			"pin_threads", c.Broker.PinThreads, "cpu_quota", quota, "cpus", len(allowed))
	}
	return l
}

// report logs where the threads are pinned, or why they aren't.
func (l layout) report(log *slog.Logger) {
	if l.unpinned != "" {
		log.Info("threads are not pinned to CPUs", "reason", l.unpinned)
		return
	}
	log.Info("threads are pinned to CPUs", "shard_cpus", fmt.Sprint(l.shards), "reactor_cpus", fmt.Sprint(l.reactors),
		"replication_cpus", fmt.Sprint(l.links), "spare_cpus", fmt.Sprint(l.spare))
}

// planLayout pins threads if each can have its own CPU. Only pinned threads spin.
//
// Nothing is pinned under a quota for only some of the CPUs. It does not reserve particular ones, so two
// containers could pin themselves to the same ones, and spinning would use up the quota.
func planLayout(c *core.Config, topology config.Topology, quota bool) layout {
	b := &c.Broker
	free := topology.CPUs() - b.Shards - b.Reactors
	ample := !quota && free > c.LinkThreads()
	switch {
	case !b.PinThreads:
		return layout{ample: ample, unpinned: "broker.pin-threads is false"}
	case quota:
		return layout{unpinned: "the CPU quota covers only some of the allowed CPUs"}
	case free < 0:
		return layout{unpinned: fmt.Sprintf("broker.shards and broker.reactors add up to %d, which exceeds the CPU count of %d",
			b.Shards+b.Reactors, topology.CPUs())}
	}
	links := c.LinkThreads()
	if free -= links; free < 0 {
		links = 0
	}
	cpus := topology.Place(b.Shards, links, b.Reactors)
	l := layout{shards: cpus[0], links: cpus[1], reactors: cpus[2], ample: ample}
	if free > 0 {
		l.workers = new(thread.Group)
		pinned := slices.Concat(cpus...)
		l.spare = slices.DeleteFunc(slices.Concat(slices.Concat(topology...)...),
			func(cpu int) bool { return slices.Contains(pinned, cpu) })
	}
	switch {
	case free <= 0 || b.OptimizeFor == core.OptimizeCPU:
		l.spin = loop.SpinNever
	case b.OptimizeFor == core.OptimizeLatency:
		l.spin = loop.SpinAlways
	default:
		l.spin = loop.SpinAdaptive
	}
	return l
}

// maxProcs returns a GOMAXPROCS at which no event loop has to wait for the Go scheduler. The loops
// and the background workers may all run at once, and a garbage collection takes another quarter.
func maxProcs(c *core.Config, cpus int) int {
	threads := c.Broker.Shards + c.Broker.Reactors + c.LinkThreads() + loop.WorkersFor(cpus)
	if c.Cluster.Enabled() {
		threads++ // for pings and Raft
	}
	return (4*threads + 2) / 3
}
