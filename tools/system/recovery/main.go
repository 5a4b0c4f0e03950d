// Command recovery tests restarts, backups, mirrors, restores from the bucket and upgrades with generated
// histories. README.md explains how it works and how to read a failure.
package main

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// These are the commits of the releases that the upgrade routes start on.
const (
	release09 = "0386c0063"
	release08 = "a621cd18c"
	release07 = "8f0d86f47"
	release06 = "40ca723e8"
	release05 = "89cd544f4"
)

// clustersMax limits the batches that run on clusters at once. Nodes that wait for a CPU lose their leaderships.
const clustersMax = 3

type options struct {
	programs        string
	shuffle         bool              // the broker in programs keeps moving partitions between shards
	earlier         map[string]string // the directory of each earlier release's programs, by commit
	seed, runs      int
	given           []history
	without         []string
	batch, parallel int
	shrink          time.Duration
	keep            bool
}

func main() {
	var o options
	flag.StringVar(&o.programs, "bin", "", "the `directory` with the pulsemq and pulsectl to test (default: build them)")
	flag.BoolVar(&o.shuffle, "shuffle", true, "build a broker that keeps moving partitions between shards; -bin turns it off")
	flag.IntVar(&o.seed, "seed", 0, "the first seed of -runs")
	flag.IntVar(&o.runs, "runs", 0, "the number of seeds (default: fixed seeds that cover every pair of features)")
	flag.Func("history", "run this `history` from a failure's report; can be repeated", func(text string) error {
		h, err := parseHistory(text)
		o.given = append(o.given, h)
		return err
	})
	flag.Func("without", "leave out these comma-separated routes, features and actions", func(text string) error {
		for name := range strings.SplitSeq(text, ",") {
			if routeNamed(name) == nil && !slices.Contains(partNames(), name) {
				return fmt.Errorf("%q must be a route or one of %s", name, strings.Join(partNames(), ", "))
			}
			o.without = append(o.without, name)
		}
		return nil
	})
	flag.IntVar(&o.batch, "batch", batchMax, "how many histories share a broker")
	// With more batches than the CPUs can serve, leaders fail over by themselves, and a promotion can outlast the timeout.
	flag.IntVar(&o.parallel, "parallel", min(len(routes), 2*runtime.NumCPU()), "how many batches run at once")
	flag.DurationVar(&o.shrink, "shrink", 5*time.Minute, "how long to shrink failures; 0 turns shrinking off")
	flag.BoolVar(&o.keep, "keep", false, "keep the brokers' data and logs")
	flag.DurationVar(&patience, "timeout", patience, "how long to wait for a state before reporting a hang")
	flag.Parse()
	debug.SetGCPercent(400)
	process.Main("recovery", o.run)
}

func (o *options) histories() (all []history) {
	chosen := o.given
	for i := range o.runs {
		chosen = append(chosen, generateForAnyRoute(o.seed+i))
	}
	if len(chosen) == 0 {
		chosen = coveringHistories()
	}
	for _, h := range chosen {
		if !slices.Contains(o.without, h.route) {
			all = append(all, h.without(func(_ int, name string) bool { return slices.Contains(o.without, name) }))
		}
	}
	return all
}

// coversAllParts reports whether the histories are the covering ones, with all routes, features and actions.
func (o *options) coversAllParts() bool {
	return o.runs == 0 && len(o.given) == 0 && len(o.without) == 0
}

// findPrograms builds the programs that the histories need, unless the flags name them.
func (o *options) findPrograms(histories []history) (err error) {
	switch {
	case o.programs != "":
		o.shuffle = false
		o.programs, err = filepath.Abs(o.programs)
	case o.shuffle:
		o.programs, err = process.ShufflingPrograms()
	default:
		o.programs, err = process.Programs()
	}
	o.earlier = map[string]string{}
	for route, release := range map[string]string{
		"upgrade": release09, "upgrade-0.8": release08, "upgrade-0.7": release07, "upgrade-0.6": release06, "upgrade-0.5": release05,
	} {
		if err == nil && slices.ContainsFunc(histories, func(h history) bool { return h.route == route }) {
			o.earlier[release], err = process.Release(release)
		}
	}
	return err
}

func (o *options) run(ctx context.Context) error {
	if o.seed < 0 || o.batch < 1 || o.batch > batchMax || o.parallel < 1 {
		return fmt.Errorf("-seed must be at least 0, -parallel at least 1, and -batch from 1 to %d", batchMax)
	}
	histories := o.histories()
	if err := o.findPrograms(histories); err != nil {
		return err
	}
	results := o.runAll(ctx, histories)
	printCoverage(results)
	var missingMoves error
	if o.shuffle && o.coversAllParts() {
		missingMoves = checkMoves(results)
	}
	results = slices.DeleteFunc(results, func(a *application) bool { return a.verified })
	if len(results) == 0 {
		return missingMoves
	}
	var shrinking sync.WaitGroup
	kinds := map[string]bool{}
	for _, a := range results {
		if a.failure != nil && o.shrink > 0 && len(kinds) < o.parallel && !kinds[a.route+a.failure.kind] {
			kinds[a.route+a.failure.kind] = true
			shrinking.Go(func() { shrinkFailure(ctx, o, a) })
		}
	}
	shrinking.Wait()
	return fmt.Errorf("%d of %d histories did not pass", len(results), len(histories))
}

// byBroker groups the histories that can share a broker.
func byBroker(histories []history) (groups [][]history) {
	for _, clustered := range []bool{true, false} {
		for _, r := range routes {
			groups = append(groups, slices.DeleteFunc(slices.Clone(histories), func(h history) bool {
				return h.route != r.name || h.has("cluster") != clustered
			}))
		}
	}
	return groups
}

// runAll runs the histories in batches, and prints the failures.
func (o *options) runAll(ctx context.Context, histories []history) (results []*application) {
	var mu sync.Mutex
	var running sync.WaitGroup
	slots, clusters := make(chan struct{}, o.parallel), make(chan struct{}, clustersMax)
	for _, own := range byBroker(histories) {
		for chunk := range slices.Chunk(own, o.batch) {
			running.Go(func() {
				if chunk[0].has("cluster") {
					clusters <- struct{}{}
					defer func() { <-clusters }()
				}
				slots <- struct{}{}
				began := time.Now()
				done := runBatch(ctx, o, chunk)
				<-slots
				mu.Lock()
				defer mu.Unlock()
				results = append(results, done...)
				fmt.Printf("%s: ran %d histories in %.0f s\n", chunk[0].brokerName(), len(done), time.Since(began).Seconds())
				for _, a := range done {
					if a.failure != nil {
						fmt.Printf("FAIL seed %d (%s, %s): %s\n    -history '%s'\n", a.seed, a.route, a.name, a.failure, a.history)
					}
				}
			})
		}
	}
	running.Wait()
	return results
}
