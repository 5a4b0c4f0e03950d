// Endurance runs a light, churning load against a cluster, a bucket and a standby, and fails if anything grows
// with their history. README.md describes the load and the verdict.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/pulsemq/pulsemq/tools/system/process"
)

type options struct {
	duration, interval time.Duration
	programs, dir      string
	settings           []string
}

func main() {
	var o options
	flag.DurationVar(&o.duration, "duration", 90*time.Minute, "how long the load runs")
	flag.DurationVar(&o.interval, "interval", 30*time.Second, "time between two samples")
	flag.StringVar(&o.programs, "bin", "", "`directory` with pulsemq and pulsectl (default: build them)")
	flag.StringVar(&o.dir, "dir", os.TempDir(), "`directory` in which the run creates its own")
	flag.Func("set", "a broker setting, as `KEY=VALUE`; repeatable", func(setting string) error {
		o.settings = append(o.settings, setting)
		return nil
	})
	flag.Parse()
	log.SetOutput(os.Stdout)
	log.SetFlags(log.Ltime)
	process.Main("endurance", func(ctx context.Context) error { return run(ctx, o) })
}

func run(ctx context.Context, o options) (err error) {
	if o.interval <= 0 || o.duration < o.interval {
		return fmt.Errorf("-interval is %v, but must be positive and at most -duration (%v)", o.interval, o.duration)
	}
	if o.programs == "" {
		if o.programs, err = process.Programs(); err != nil {
			return err
		}
	}
	d := new(deployment)
	defer d.stop()
	if err := d.start(ctx, o); err != nil {
		return err
	}
	log.Printf("data, logs, metrics and heap profiles are in %s", d.dir)
	l, err := newLoad(ctx, d)
	if err != nil {
		return err
	}
	loadCtx, cancel := context.WithTimeout(ctx, o.duration)
	defer cancel()
	l.start(loadCtx)

	s := newSampler(d, l)
	every(loadCtx, o.interval, func() { s.sample(ctx) })
	elapsed := time.Since(s.began)
	err = errors.Join(context.Cause(ctx), d.alive(), s.history.report(os.Stdout, elapsed))
	if l.running.Wait(); err == nil {
		log.Print("passed")
	}
	return err
}

// every calls f once per period until ctx ends. It skips the calls for which f was too slow.
func every(ctx context.Context, period time.Duration, f func()) {
	for tick := time.Tick(period); ctx.Err() == nil; {
		select {
		case <-tick:
			f()
		case <-ctx.Done():
		}
	}
}
