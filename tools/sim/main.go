package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/sim/fault"
	"github.com/pulsemq/pulsemq/tools/sim/workload/load"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

const ballastBytes = 192 << 20

func main() {
	// Brokers send their version. Its length depends on the build, and would change what a seed does.
	core.Version = core.Release + "-dev"

	var r runner
	flag.Uint64Var(&r.first, "seed", 0, "seed of the first run; later runs count up from it, and 0 picks one")
	flag.IntVar(&r.runs, "runs", 200, "number of runs")
	flag.IntVar(&r.workers, "workers", 2, "number of runs at a time, on a single node")
	flag.IntVar(&r.nodes, "nodes", 1, "1, or 3 to 7 for a cluster")
	flag.BoolVar(&r.loud, "v", false, "do one run, and print every event")
	flag.BoolVar(&r.keepOn, "k", false, "continue after a failure")
	flag.BoolVar(&r.faultyMessages, "messages", false, "lose, duplicate and delay the messages between a node's shards")
	flag.BoolVar(&r.memory, "memory", false, "add memory pressure to the other faults")
	flag.BoolVar(&r.cutLink, "cut-link", false, "cut one link between two nodes for the whole run, instead of the other faults")
	flag.DurationVar(&r.failureTimeout, "failure-timeout", 0,
		"cluster.failure-timeout of all nodes; with 0, the seed chooses the default, the lowest value or a mix")
	list := func(to *[]string) func(string) error {
		return func(names string) error { *to = append(*to, strings.Split(names, ",")...); return nil }
	}
	flag.Func("workloads", "some of "+strings.Join(workloadNames(), ",")+" (default messages)", list(&r.workloads))
	flag.Func("faults", "some of "+strings.Join(fault.Names(3), ",")+" (default all)", list(&r.faults))
	for _, k := range workloadKinds[1:] {
		flag.BoolFunc(k.name, "short for -workloads "+k.name, func(value string) error {
			on, err := strconv.ParseBool(value)
			if on {
				r.workloads = append(r.workloads, k.name)
			}
			return err
		})
	}
	loaded := flag.Bool("load", false, "run producers at full speed without faults, and print counts per message")
	scale := flag.Bool("scale-out", false, "grow a cluster from 3 to 12 nodes under a skewed load, and print its throughput")
	reference := flag.Bool("reference", false, "check that three nodes with 32 CPUs acknowledge 10 million messages a second")
	settings := load.Flags()
	flag.Parse()
	if err := r.validate(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if *reference {
		os.Exit(load.Reference(max(r.first, 1), os.Stdout))
	}
	if *scale {
		os.Exit(load.ScaleOut(max(r.first, 1), os.Stdout))
	}
	if *loaded {
		settings.Nodes = r.nodes
		os.Exit(load.Simulate(settings, max(r.first, 1), os.Stdout))
	}
	// Little memory stays live between runs. The ballast keeps the heap from being repeatedly
	// released to the kernel.
	defer runtime.KeepAlive(make([]byte, ballastBytes))
	for r.first == 0 {
		r.first = rand.Uint64() >> 16
	}
	if r.loud {
		r.runs = 1
	}
	if r.nodes > 1 {
		r.workers = 1
	}
	if !r.report() {
		os.Exit(1)
	}
}

// report does the runs, prints their failures and a summary, and reports whether all have passed.
func (r *runner) report() bool {
	fmt.Printf("simulating %d runs from seed %d on\n", r.runs, r.first)
	var total world.Counts
	runs, failed, began := 0, 0, time.Now()
	r.each = func(o outcome) {
		total.Add(&o.counts)
		if runs++; o.failed != nil {
			if failed++; failed <= 3 {
				fmt.Printf("\nThe last events of seed %d:\n%s", o.seed, o.trace)
			}
			fmt.Printf("\n%s\n", o.failure(r.options))
		}
		if r.runs == 1 {
			fmt.Printf("trace %016x\n", o.digest)
		} else if runs%500 == 0 {
			fmt.Printf("%d runs, %d failed\n", runs, failed)
		}
	}
	r.run()
	fmt.Printf("%d runs, %d failed, in %v\n%v", runs, failed, time.Since(began).Round(time.Millisecond), &total)
	return failed == 0
}
