package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file keeps the worker pool on the spare CPUs, as long as those have time for it. The Go runtime's threads may
// use every CPU, because the event loops wait for them. See ADR 8.

const (
	isolationCheckEvery = 250 * time.Millisecond

	// Isolation ends when the load of the spare CPUs exceeds spareLoadHigh. It resumes after
	// calmChecks consecutive checks below spareLoadLow.
	spareLoadHigh = 0.7
	spareLoadLow  = 0.4
	calmChecks    = 20

	// statTick is the unit of /proc/stat.
	statTick = 10 * time.Millisecond
)

// isolation decides whether the workers stay on the spare CPUs. They do at first.
type isolation struct{ checksToWait int }

// update takes the load of the spare CPUs, where 1 means that all are busy.
func (i *isolation) update(load float64) (isolated bool) {
	if load > spareLoadHigh || i.checksToWait > 0 && load >= spareLoadLow {
		i.checksToWait = calmChecks
	} else if i.checksToWait > 0 {
		i.checksToWait--
	}
	return i.checksToWait == 0
}

// isolate places the workers until ctx ends.
func (l layout) isolate(ctx context.Context, log *slog.Logger) {
	if len(l.spare) == 0 {
		return
	}
	all := slices.Concat(l.spare, l.shards, l.reactors, l.links)
	defer l.workers.Place(all) // a shutdown uses every CPU
	ticker := time.NewTicker(isolationCheckEvery)
	defer ticker.Stop()
	var state isolation
	isolated, last := true, l.readSpareUse()
	err := l.workers.Place(l.spare)
	for err == nil {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		use, was := l.readSpareUse(), isolated
		isolated, last = state.update(use.since(last)/float64(len(l.spare))), use
		if isolated && !was {
			err = l.workers.Place(l.spare)
		} else if was && !isolated {
			err = l.workers.Place(all)
		}
	}
	if !errors.Is(err, errors.ErrUnsupported) {
		log.Warn("cannot keep background threads off the pinned CPUs", "error", err)
	}
}

// spareUse has two measures of the demand for the spare CPUs.
type spareUse struct {
	at      time.Time
	busy    time.Duration // of the spare CPUs, including other processes
	workers time.Duration // of the broker's workers, wherever they ran
}

func (l layout) readSpareUse() spareUse {
	stat, _ := os.ReadFile("/proc/stat") // if a sandbox hides it, only the workers count
	return spareUse{time.Now(), busyTime(string(stat), l.spare), l.workers.Time()}
}

// since returns the average number of CPUs that were needed since an earlier reading.
func (u spareUse) since(earlier spareUse) float64 {
	return float64(max(u.busy-earlier.busy, u.workers-earlier.workers)) / float64(u.at.Sub(earlier.at))
}

// busyTime returns how long some CPUs have worked, according to the contents of /proc/stat.
func busyTime(stat string, cpus []int) (busy time.Duration) {
	const user, nice, system, irq, softIRQ = 0, 1, 2, 5, 6
	for line := range strings.Lines(stat) {
		name, rest, _ := strings.Cut(line, " ")
		if cpu, err := strconv.Atoi(strings.TrimPrefix(name, "cpu")); err != nil || !slices.Contains(cpus, cpu) {
			continue
		}
		for column, field := range strings.Fields(rest) {
			switch column {
			case user, nice, system, irq, softIRQ:
				ticks, _ := strconv.Atoi(field)
				busy += time.Duration(ticks) * statTick
			}
		}
	}
	return busy
}
