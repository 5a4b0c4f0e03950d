package main

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// options configure runs, apart from their seeds.
type options struct {
	nodes          int // more than one makes a cluster
	workloads      []string
	faults         []string      // nil allows all
	faultyMessages bool          // messages between shards are lost, duplicated and delayed
	memory         bool          // memory pressure is added to the other faults
	cutLink        bool          // one link is cut for the whole run, instead of the other faults
	failureTimeout time.Duration // 0 lets the seed choose
	loud           bool
}

// failureTimeouts returns the values from which a run's nodes pick their cluster.failure-timeout.
func (o options) failureTimeouts(seed uint64) []time.Duration {
	switch {
	case o.failureTimeout != 0:
		return []time.Duration{o.failureTimeout}
	case seed%5 == 3:
		return []time.Duration{core.FailureTimeoutMin}
	case seed%5 == 4:
		return []time.Duration{core.FailureTimeoutMin, core.FailureTimeoutDefault, core.FailureTimeoutMax}
	}
	return nil
}

// String returns the options as flags.
func (o options) String() string {
	flags := fmt.Sprint("-nodes ", max(o.nodes, 1))
	if o.workloads != nil {
		flags += " -workloads " + strings.Join(o.workloads, ",")
	}
	if o.faults != nil {
		flags += " -faults " + strings.Join(o.faults, ",")
	}
	if o.faultyMessages {
		flags += " -messages"
	}
	if o.memory {
		flags += " -memory"
	}
	if o.cutLink {
		flags += " -cut-link"
	}
	if o.failureTimeout != 0 {
		flags += fmt.Sprint(" -failure-timeout ", o.failureTimeout)
	}
	return flags
}

// validate checks the options of a command line.
func (o options) validate() error {
	if o.nodes != 1 && (o.nodes < 3 || o.nodes > 7) {
		return fmt.Errorf("-nodes is %d, but must be 1 or from 3 to 7", o.nodes)
	}
	if o.cutLink && (o.nodes == 1 || o.faults != nil) {
		return errors.New("-cut-link needs at least 3 nodes, and can't be combined with -faults")
	}
	if t := o.failureTimeout; t != 0 && (t < core.FailureTimeoutMin || t > core.FailureTimeoutMax) {
		return fmt.Errorf("-failure-timeout is %v, but must be from %v to %v", t, core.FailureTimeoutMin, core.FailureTimeoutMax)
	}
	for _, name := range o.faults {
		if allowed := fault.Names(o.nodes); !slices.Contains(allowed, name) {
			return fmt.Errorf("-nodes %d has no fault %q: use some of %s", o.nodes, name, strings.Join(allowed, ","))
		}
	}
	for _, name := range o.workloads {
		if !slices.Contains(workloadNames(), name) {
			return fmt.Errorf("there is no workload %q: use some of %s", name, strings.Join(workloadNames(), ","))
		}
	}
	return nil
}

// runner runs several worlds in parallel, each on one goroutine.
type runner struct {
	options
	first   uint64
	runs    int
	workers int
	keepOn  bool
	each    func(outcome)
}

// outcome is the result of a run.
type outcome struct {
	seed   uint64
	failed error
	trace  string // the last events of a failed run
	digest uint64
	counts world.Counts
}

// simulate executes one run. A broker panic counts as an ordinary failure.
func simulate(seed uint64, of options) (o outcome) {
	w := world.New(seed, of.nodes)
	w.Trace.Loud, w.FailureTimeouts = of.loud, of.failureTimeouts(seed)
	o.seed = seed
	defer func() {
		if p := recover(); p != nil {
			o.failed = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
		o.digest, o.counts = w.Trace.Digest, w.Counts
		if o.failed != nil {
			o.trace = w.Trace.Last()
		}
	}()
	runWorld(w, of)
	o.failed = w.Failed
	return o
}

// run executes all runs, stopping at the first failure.
func (r *runner) run() {
	var next atomic.Int64
	var broken atomic.Bool
	var mu sync.Mutex
	var wait sync.WaitGroup
	for range max(1, r.workers) {
		wait.Go(func() {
			for {
				i := next.Add(1) - 1
				if i >= int64(r.runs) || broken.Load() {
					return
				}
				o := simulate(r.first+uint64(i), r.options)
				if o.failed != nil && !r.keepOn {
					broken.Store(true)
				}
				mu.Lock()
				r.each(o)
				mu.Unlock()
			}
		})
	}
	wait.Wait()
}

// failure describes a failed run, and how to repeat it.
func (o *outcome) failure(of options) string {
	return fmt.Sprintf("seed %d FAILED: %v\nrepeat it: go run ./tools/sim %v -seed %d -v", o.seed, o.failed, of, o.seed)
}
