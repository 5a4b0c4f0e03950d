package main

import (
	"fmt"
	"io"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

// options configure runs, apart from their seeds.
type options struct {
	loud    bool
	grouped bool     // every run has groups
	queued  bool     // every run has queue groups
	ordered bool     // runs test queue group settings
	kafka   bool     // a cluster also has Kafka clients
	faulty  bool     // messages between shards are lost, doubled and delayed
	nodes   int      // more than one makes a cluster
	only    []string // allowed fault kinds; nil allows all

	scheduled  bool // runs test scheduled messages
	attributes bool // runs test deduplication and expiry
	requests   bool // runs test request/reply
	jobs       bool // runs test idle queue groups, retention, replays and snoozes

	transactions bool // runs test transactions
	tiering      bool // runs test tiered storage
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
	counts counts
	errors [128]int
	faults injected
}

// simulate executes one run. A broker panic counts as an ordinary failure.
func simulate(seed uint64, of options) (o outcome) {
	w := newWorld(seed, of)
	o.seed = seed
	defer func() {
		if p := recover(); p != nil {
			o.failed = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
		o.digest, o.counts, o.errors, o.faults = w.trace.digest, w.counts, w.errors,
			w.faults.injected
		if o.failed != nil {
			o.trace = w.trace.last()
		}
	}()
	o.failed = w.run()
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

// report adds up what runs did.
type report struct {
	out    io.Writer
	last   bool
	how    string // the runs' extra flags
	began  time.Time
	runs   int
	failed int
	total  counts
	faults injected
	digest uint64
	tells  int
}

func (r *report) add(o outcome) {
	if r.runs == 0 {
		r.began = time.Now()
	}
	r.runs++
	r.digest = o.digest
	r.total.add(&o.counts)
	r.faults.add(&o.faults)
	if o.failed != nil {
		r.failed++
		if r.tells++; r.tells <= 3 {
			fmt.Fprintf(r.out, "\nThe last events of seed %d:\n%s", o.seed, o.trace)
		}
		fmt.Fprintf(r.out,
			"\nseed %d FAILED: %v\nrepeat it: go run ./tools/sim%s -seed %d -runs 1, with -v for every event\n",
			o.seed, o.failed, r.how, o.seed)
	}
	if r.runs%500 == 0 {
		fmt.Fprintf(r.out, "%d runs, %d failed\n", r.runs, r.failed)
	}
}

func (r *report) end() {
	t := &r.total
	fmt.Fprintf(r.out,
		"%d runs, %d failed, in %v: %d events, %d requests, %d batches acknowledged, %d shown, %d trims, %d truncations told\n",
		r.runs, r.failed, time.Since(r.began).Round(time.Millisecond), t.turns, t.requests, t.acks,
		t.shown, t.trims, t.truncations)
	if t.joins > 0 {
		fmt.Fprintf(r.out,
			"groups: %d joins, %d heartbeats, %d take-overs, %d commits, %d refused as stale, %d seeks\n",
			t.joins, t.beats, t.takes, t.commits, t.fenced, t.seeks)
	}
	if t.kafkaAcks > 0 {
		fmt.Fprintf(r.out, "Kafka clients: %d batches acknowledged, %d reads in fetches of several partitions, %d commits\n",
			t.kafkaAcks, t.kafkaSetReads,
			t.kafkaCommits)
	}
	if t.leased > 0 {
		fmt.Fprintf(r.out,
			"queue groups: %d records leased, %d outcomes took effect, %d dead letters\n", t.leased,
			t.settled, t.letters)
	}
	if t.transactions != (transactionCounts{}) {
		fmt.Fprintf(r.out, "transactions: %s\n", &t.transactions)
	}
	if t.tiering != (tieringCounts{}) {
		fmt.Fprintf(r.out, "tiering: %s\n", &t.tiering)
	}
	fmt.Fprintf(r.out, "injected: %s\n", r.faults.String())
	if r.last {
		fmt.Fprintf(r.out, "trace %016x\n", r.digest)
	}
}

func (c *counts) add(o *counts) {
	c.requests += o.requests
	c.answers += o.answers
	c.acks += o.acks
	c.shown += o.shown
	c.trims += o.trims
	c.ends += o.ends
	c.truncations += o.truncations
	c.turns += o.turns
	c.kafkaAcks += o.kafkaAcks
	c.kafkaSetReads += o.kafkaSetReads
	c.kafkaCommits += o.kafkaCommits
	c.joins += o.joins
	c.beats += o.beats
	c.takes += o.takes
	c.commits += o.commits
	c.fenced += o.fenced
	c.seeks += o.seeks
	c.leased += o.leased
	c.settled += o.settled
	c.letters += o.letters
	c.transactions.add(&o.transactions)
	c.tiering.add(&o.tiering)
}
