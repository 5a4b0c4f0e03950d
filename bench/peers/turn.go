package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/pulsemq/pulsemq/bench/host"
)

const (
	// warmupRecords limits the warmup of a burst or sustained run, which would otherwise use up the
	// run's memory or disk space.
	warmupRecords = 1_000_000

	diskCheck = 250 * time.Millisecond
)

var errDiskShort = errors.New("low disk space")

// turn does one run of one contestant: it starts a process with new data, warms it up and measures
// it.
func turn(ctx context.Context, s Settings, p Peer, w Workload) (o Outcome, err error) {
	select {
	case <-ctx.Done():
		return Outcome{}, context.Cause(ctx)
	case <-time.After(s.Rest):
	}
	dir, err := os.MkdirTemp(s.Dir, "pulsemq-peers-")
	if err != nil {
		return Outcome{}, err
	}
	defer func() { err = errors.Join(err, p.Stop(), os.RemoveAll(dir)) }()
	ctx, cancel := context.WithCancelCause(ctx)
	used := make(chan uint64)
	go func() { used <- watchDisk(ctx, s, cancel) }()
	defer func() {
		if ctx.Err() != nil {
			err = context.Cause(ctx) // more useful than a killed client's error
		}
		cancel(nil)
		o.DiskBytes = <-used
	}()
	if err := p.Start(ctx, dir); err != nil {
		return Outcome{}, err
	}
	own, may := p.(interface{ warmsItself(Workload) bool })
	if s.Warmup > 0 && !(may && own.warmsItself(w)) {
		warmup := w
		warmup.Duration = s.Warmup
		if w.Records > 0 || w.RetentionBytes > 0 {
			warmup.Records = warmupRecords
		}
		if _, err := measure(ctx, s, p, warmup); err != nil {
			return Outcome{}, err
		}
	}
	return measure(ctx, s, p, w)
}

func measure(ctx context.Context, s Settings, p Peer, w Workload) (Outcome, error) {
	if err := p.Prepare(ctx, w); err != nil {
		return Outcome{}, fmt.Errorf("prepare: %w", err)
	}
	if s.Rest > 0 && w.BatchRecords != 1 { // the previous turn deleted gigabytes
		if err := host.Quiet(ctx, s.Dir); err != nil {
			return Outcome{}, err
		}
	}
	o, err := p.Publish(ctx, w)
	if err != nil {
		return Outcome{}, fmt.Errorf("publish: %w", err)
	}
	if o.Acked == 0 {
		return Outcome{}, errors.New("nothing was acknowledged")
	}
	if err := p.Verify(ctx, o); err != nil {
		return Outcome{}, fmt.Errorf("verification failed: %w", err)
	}
	return o, nil
}

// watchDisk ends a turn when free space runs low. It returns the peak disk use.
func watchDisk(ctx context.Context, s Settings, cancel context.CancelCauseFunc) (used uint64) {
	for most := uint64(0); ; {
		free, err := host.FreeBytes(s.Dir)
		if err == nil && free < uint64(s.KeepFree) {
			err = fmt.Errorf("%w: %.1f GB are free, -keep-free is %v; free some space or use another -dir",
				errDiskShort, float64(free)/1e9, s.KeepFree)
		}
		if err != nil {
			cancel(err)
			return used
		}
		most = max(most, free)
		used = max(used, most-free)
		select {
		case <-ctx.Done():
			return used
		case <-time.After(diskCheck):
		}
	}
}
