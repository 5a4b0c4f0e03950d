package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
)

const ballastBytes = 192 << 20

func main() {
	seed := flag.Uint64("seed", 0, "of the first run, the others count on from it; 0 draws one")
	runs := flag.Int("runs", 200, "how many runs")
	workers := flag.Int("workers", 2, "how many runs at a time")
	loud := flag.Bool("v", false, "print every event; for one run")
	keepOn := flag.Bool("k", false, "go on after a failure")
	grouped := flag.Bool("groups", false,
		"every run has consumer groups, not only one in three; other runs than without it")
	queued := flag.Bool("queues", false,
		"every run has queue groups, not only one in three; other runs than without it")
	order := flag.Bool("order", false,
		"runs are about order, limits and priorities of a queue group")
	withKafka := flag.Bool("kafka", false, "a cluster also has Kafka producers and consumer groups")
	cut := flag.Bool("messages", false,
		"messages between the shards of a node are lost, doubled and delayed, and every run has more shards than one")
	attributes := flag.Bool("attributes", false, "runs are about ids and expiry of messages")
	requests := flag.Bool("requests", false, "runs are about requests and their replies")
	jobs := flag.Bool("jobs", false, "runs are about idle queue groups, retention, replays and snoozes")
	transactions := flag.Bool("transactions", false, "runs test transactions")
	tiering := flag.Bool("tiering", false, "runs test tiered storage, restores and clones")
	nodes := flag.Int("nodes", 1, "1, or 3 to 7 for a cluster, whose runs go one at a time")
	scheduled := flag.Bool("scheduled", false, "runs are about scheduled and recurring messages")
	loaded := flag.Bool("load", false, "run producers at full speed without faults, and print counts per message")
	load := loadFlags()
	var kinds, only []string
	for _, f := range clusterFaults {
		kinds = append(kinds, f.name)
	}
	flag.Func("faults", "of a cluster, some of "+strings.Join(kinds, ","), func(list string) error {
		only = strings.Split(list, ",")
		for _, name := range only {
			if !slices.Contains(kinds, name) {
				return fmt.Errorf("there is no fault %q", name)
			}
		}
		return nil
	})
	flag.Parse()
	if *nodes != 1 && (*nodes < 3 || *nodes > 7) {
		fmt.Fprintf(os.Stderr, "-nodes is %d: allowed are 1 and 3 to 7\n", *nodes)
		os.Exit(2)
	}
	if *withKafka && *nodes == 1 {
		fmt.Fprintln(os.Stderr, "-kafka needs a cluster: add -nodes 3")
		os.Exit(2)
	}
	if *transactions {
		requireFaults("-transactions", only, transactionFaults)
	}
	if *tiering {
		requireFaults("-tiering", only, tieringFaults)
		if *transactions || *attributes || *requests || *jobs || *scheduled || *order || *cut {
			fmt.Fprintln(os.Stderr, "-tiering has its own workload: combine it only with -nodes and -faults")
			os.Exit(2)
		}
	}
	if *loaded {
		load.nodes = *nodes
		os.Exit(simulateLoad(load, max(*seed, 1), os.Stdout))
	}
	// Little memory stays live between runs. The ballast keeps the heap from being repeatedly
	// released to the kernel.
	defer runtime.KeepAlive(make([]byte, ballastBytes))
	first := *seed
	for first == 0 {
		first = rand.Uint64() >> 16
	}
	if *loud {
		*runs, *workers = 1, 1
	}
	fmt.Printf("simulating %d runs from seed %d on\n", *runs, first)
	report := &report{out: os.Stdout, last: *runs == 1}
	if *grouped {
		report.how = " -groups"
	}
	if *order {
		report.how += " -order"
	}
	if *withKafka {
		report.how += " -kafka"
	}
	if *queued {
		report.how += " -queues"
	}
	if *scheduled {
		report.how += " -scheduled"
	}
	if *cut {
		report.how += " -messages"
	}
	if *attributes {
		report.how += " -attributes"
	}
	if *requests {
		report.how += " -requests"
	}
	if *jobs {
		report.how += " -jobs"
	}
	if *transactions {
		report.how += " -transactions"
	}
	if *tiering {
		report.how += " -tiering"
	}
	if *nodes > 1 {
		*workers = 1
		report.how += fmt.Sprint(" -nodes ", *nodes)
	}
	if only != nil {
		report.how += " -faults " + strings.Join(only, ",")
	}
	r := runner{options: options{*loud, *grouped, *queued, *order, *withKafka, *cut, *nodes, only, *scheduled,
		*attributes, *requests, *jobs, *transactions, *tiering}, first: first,
		runs: *runs, workers: *workers, keepOn: *keepOn, each: report.add}
	r.run()
	report.end()
	if report.failed > 0 {
		os.Exit(1)
	}
}

// requireFaults exits unless a kind of run supports all the chosen faults.
func requireFaults(kind string, chosen, supported []string) {
	for _, name := range chosen {
		if !slices.Contains(supported, name) {
			fmt.Fprintf(os.Stderr, "%s does not support the fault %q: use some of %s\n", kind, name,
				strings.Join(slices.Compact(slices.Clone(supported)), ","))
			os.Exit(2)
		}
	}
}
