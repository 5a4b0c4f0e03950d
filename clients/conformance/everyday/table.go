// Package everyday runs the consumer loops that applications commonly use, through an SDK's adapter.
// It counts polls, downloads, memory and lag instead of measuring time, so a slow machine doesn't fail it.
package everyday

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

// Target is a client library and the broker that it reads from.
type Target struct {
	Call          func(object, verb string, f line.Fields) line.Fields // sends a request to the adapter
	Broker, Kafka string                                               // the broker's addresses
	Reference     bool                                                 // the library is franz-go
}

// shape describes a topic and its messages.
type shape struct {
	name         string
	partitions   int
	valueBytes   int
	batchRecords int
	batches      int // how many an application reads
	fetchBytes   int // a fetch size that divides those batches into many turns

	// A stalled consumer gets a small buffer, so that overflowing it is cheap.
	bufferBytes, overflowBatches int
}

// A 900 KB message fills a batch, so it has no separate shapes for single sends and batches.
var shapes = []shape{
	// name, partitions, valueBytes, batchRecords, batches, fetchBytes, bufferBytes, overflowBatches
	{"single-1", 1, 40, 1, 3200, 16 << 10, 2 << 20, 24_000},
	{"single-64", 64, 40, 1, 3200, 16 << 10, 2 << 20, 24_000},
	{"batched-1", 1, 40, 1000, 128, 256 << 10, 8 << 20, 400},
	{"batched-64", 64, 40, 1000, 128, 256 << 10, 8 << 20, 400},
	{"large-1", 1, 900_000, 1, 40, 1 << 20, 8 << 20, 40},
	{"large-64", 64, 900_000, 1, 128, 1 << 20, 32 << 20, 128},
}

type application struct {
	name   string
	run    func(*trial)
	sample []string // the shapes that are in the sample
	alone  bool     // it measures the memory of the adapter's whole process
}

var applications = []application{
	{name: "bulk-writer", run: bulkWriter, sample: []string{"single-1", "single-64"}},
	{name: "backpressure", run: backpressure, sample: []string{"batched-1", "large-1"}},
	{name: "live-only", run: liveOnly, sample: []string{"single-64"}},
	{name: "quiet-partition", run: quietPartition, sample: []string{"large-1"}},
	{name: "transactions-loop", run: transactions(looping), sample: []string{"single-1"}},
	{name: "transactions-poll", run: transactions(polling), sample: []string{"single-64"}},
	{name: "expired-loop", run: expired(looping), sample: []string{"single-64"}},
	{name: "expired-poll", run: expired(polling), sample: []string{"batched-1"}},
	{name: "slow-handler", run: slowHandler, sample: []string{"single-64", "large-64"}, alone: true},
	{name: "slow-replay", run: slowReplay, sample: []string{"large-64"}, alone: true},
}

// concurrentCases is how many cases run at a time.
const concurrentCases = 4

// Run runs the cases whose names match, from the whole table or its sample, and prints their counts.
func Run(target Target, sample bool, only *regexp.Regexp, out io.Writer) error {
	var (
		running     sync.WaitGroup
		slots       = make(chan struct{}, concurrentCases)
		mu          sync.Mutex
		ran, failed int
	)
	for _, a := range applications {
		for _, s := range shapes {
			name := a.name + "/" + s.name
			if !only.MatchString(name) || sample && !slices.Contains(a.sample, s.name) {
				continue
			}
			ran++
			run := func() {
				defer func() { <-slots }()
				report, ok := runCase(target, name, s, a.run)
				mu.Lock()
				defer mu.Unlock()
				fmt.Fprintln(out, report)
				if !ok {
					failed++
				}
			}
			slots <- struct{}{}
			if a.alone {
				running.Wait()
				run()
			} else {
				running.Go(run)
			}
		}
	}
	running.Wait()
	switch {
	case ran == 0:
		return fmt.Errorf("no case matches %q", only)
	case failed > 0:
		return fmt.Errorf("%d of %d everyday cases failed", failed, ran)
	}
	return nil
}

func runCase(target Target, name string, s shape, run func(*trial)) (report string, ok bool) {
	began := time.Now()
	t := &trial{Target: target, shape: s, topic: strings.ReplaceAll(name, "/", "-")}
	t.run(run)
	outcome := "passed"
	if len(t.failures) > 0 {
		outcome = "FAILED"
	}
	report = fmt.Sprintf("%s %-28s %s (%.1f s)", outcome, name, strings.Join(t.counts, " "), time.Since(began).Seconds())
	for _, failure := range t.failures {
		report += "\n    " + failure
	}
	return report, len(t.failures) == 0
}
