package main

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/thread"
)

// The kernel doesn't balance threads over the CPUs in its parameter isolcpus. A thread that may use several of them stays
// where it was created, so the broker has to place every thread itself.

// shareCPUs pins the event loops round-robin, when there are too few CPUs to give each its own. Nothing spins.
func shareCPUs(c *core.Config, allowed []int) layout {
	next := 0
	take := func(threads int) (cpus []int) {
		for range threads {
			cpus = append(cpus, allowed[len(allowed)-1-next%len(allowed)])
			next++
		}
		return cpus
	}
	return layout{shared: true, shards: take(c.Broker.Shards), reactors: take(c.Broker.Reactors), links: take(c.LinkThreads())}
}

// forIsolatedCPUs adapts a layout to some isolated CPUs. It also returns the CPUs for the threads that aren't pinned, or
// nil if those can't be helped.
func (l layout) forIsolatedCPUs(c *core.Config, allowed, isolated []int, quota bool) (layout, []int) {
	if len(isolated) == 0 || !c.Broker.PinThreads || quota {
		return l, nil
	}
	if l.shards == nil {
		l = shareCPUs(c, allowed)
	}
	l.preferIsolated(isolated)
	if len(isolated) == len(allowed) {
		return l, l.spare
	}
	return l, slices.DeleteFunc(slices.Clone(allowed), func(cpu int) bool { return slices.Contains(isolated, cpu) })
}

// preferIsolated moves event loops from balanced CPUs to spare isolated ones, which leaves the former to other threads.
func (l *layout) preferIsolated(isolated []int) {
	isIsolated := func(cpu int) bool { return slices.Contains(isolated, cpu) }
	for _, cpus := range [][]int{l.shards, l.reactors, l.links} {
		for i, cpu := range cpus {
			if free := slices.IndexFunc(l.spare, isIsolated); free >= 0 && !isIsolated(cpu) {
				cpus[i], l.spare[free] = l.spare[free], cpu
			}
		}
	}
}

// placeRuntime moves the Go runtime's threads to some CPUs, unless those are nil. It must run before any thread is pinned.
func (l layout) placeRuntime(cpus, isolated []int, log *slog.Logger) {
	if cpus != nil {
		if err := thread.PlaceAll(cpus); err != nil {
			log.Warn("cannot keep background threads off the pinned CPUs", "error", err)
		}
	}
	if len(isolated) > 0 && (cpus == nil || len(isolated) == len(l.allowed)) {
		log.Warn("unpinned threads may all share one CPU, because the kernel doesn't balance isolated CPUs; allow the broker a CPU that is not in isolcpus, and let it pin its threads",
			"isolated", fmt.Sprint(isolated))
	}
}
