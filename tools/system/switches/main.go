// Command switches tests planned and unplanned switches between two sites with generated histories. README.md explains
// how it works and how to read a failure.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

// patience is how long the test waits for a promised state.
var patience = time.Minute

type options struct {
	programs             string
	seed, runs, parallel int
	given                []history
	shrink               time.Duration
	keep, verbose        bool
}

func main() {
	var o options
	flag.StringVar(&o.programs, "bin", "", "the `directory` with the pulsemq and pulsectl to test (default: build them)")
	flag.IntVar(&o.seed, "seed", 0, "the first seed of -runs")
	flag.IntVar(&o.runs, "runs", 0, "the number of seeds (default: the sample that CI runs)")
	flag.Func("history", "run this `history` instead of seeds; can be repeated", func(text string) error {
		h, err := parseHistory(text)
		o.given = append(o.given, h)
		return err
	})
	flag.IntVar(&o.parallel, "parallel", sampleSeeds, "how many histories run at once, each on two brokers")
	flag.DurationVar(&o.shrink, "shrink", 2*time.Minute, "how long to shrink failures; 0 turns shrinking off")
	flag.BoolVar(&o.keep, "keep", false, "keep the data and logs of the histories that fail")
	flag.BoolVar(&o.verbose, "v", false, "print each history and its time")
	flag.DurationVar(&patience, "timeout", patience, "how long to wait for a state before reporting a hang")
	flag.Parse()
	process.Main("switches", o.run)
}

func (o *options) run(ctx context.Context) (err error) {
	if o.seed < 0 || o.runs < 0 || o.parallel < 1 {
		return errors.New("-seed and -runs must be at least 0, and -parallel at least 1")
	}
	if o.programs == "" {
		o.programs, err = process.Programs()
	} else {
		o.programs, err = filepath.Abs(o.programs)
	}
	if err != nil {
		return err
	}
	histories, name := o.given, func(i int) string { return fmt.Sprint("history ", i) }
	switch {
	case histories != nil:
	case o.runs == 0:
		histories = sample()
	default:
		name = func(i int) string { return fmt.Sprint("seed ", o.seed+i) }
		for i := range o.runs {
			histories = append(histories, generate(o.seed+i))
		}
	}
	began, failed, shortest := time.Now(), 0, map[string]history{}
	o.runAll(ctx, histories, func(i int, f *failure) {
		failed++
		h := histories[i].through(f.step)
		fmt.Printf("FAIL %s: %v\n    %s\n", name(i), f, h.command())
		if other, found := shortest[f.kind]; !found || len(h.steps) < len(other.steps) {
			shortest[f.kind] = h
		}
	})
	fmt.Printf("ran %d histories in %.0f s\n", len(histories), time.Since(began).Seconds())
	if failed == 0 {
		return ctx.Err()
	}
	if o.shrink > 0 {
		o.shrinkAll(ctx, shortest)
	}
	return fmt.Errorf("%d of %d histories failed", failed, len(histories))
}

// runAll runs histories, and reports their failures one at a time. It reports none once ctx has ended.
func (o *options) runAll(ctx context.Context, histories []history, report func(index int, f *failure)) {
	var mu sync.Mutex
	var running sync.WaitGroup
	slots := make(chan struct{}, o.parallel)
	for i, h := range histories {
		if slots <- struct{}{}; ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			began := time.Now()
			f := play(ctx, o, h)
			mu.Lock()
			defer mu.Unlock()
			if o.verbose {
				fmt.Printf("%3.0f s: %v\n", time.Since(began).Seconds(), h)
			}
			if f != nil && ctx.Err() == nil {
				report(i, f)
			}
		})
	}
	running.Wait()
}
