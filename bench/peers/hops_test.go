package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/report"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestEveryHopPathDelivers(t *testing.T) {
	for _, path := range hopPaths {
		t.Run(path.name, func(t *testing.T) {
			if _, err := exec.LookPath(redisServer); err != nil && strings.HasPrefix(path.name, "Redis") {
				t.Skip(err)
			}
			s := newSeries(t, 1)
			s.programs = processtest.Programs(t)
			check(t, hopLoad{rate: 200, warmup: s.duration, duration: s.duration}.compare(t.Context(), s.fixture, []hopPath{path}))
			if got := s.values("200/s, p99", path.name); len(got) != 1 || got[0] <= 0 {
				t.Errorf("got %v, want one positive latency", got)
			}
			wantIn(t, figureValues(s.report.Row("200/s, p99").Warmup), "rate, "+path.name, "p99, "+path.name)
		})
	}
}

// copyingHop delivers the first message once, and every later one the given number of times.
func copyingHop(copies int) hopClients {
	messages := make(chan []byte, 10_000)
	return hopClients{
		send: func(_ context.Context, message []byte) error { messages <- message; return nil },
		receive: func(ctx context.Context, handle func([]byte)) error {
			for handle(<-messages); ; {
				select {
				case <-ctx.Done():
					return nil
				case message := <-messages:
					for range copies {
						handle(message)
					}
				}
			}
		}}
}

func TestHopSteadyStateStartsAfterTheWarmupsBacklog(t *testing.T) {
	const lastOfWarmup = 20
	var caughtUp atomic.Bool
	fast := copyingHop(1)
	cold := fast
	cold.send = func(ctx context.Context, message []byte) error {
		if number := binary.BigEndian.Uint64(message[jobNumberAt:]); number == lastOfWarmup {
			time.Sleep(50 * time.Millisecond) // the stall of a cold broker
			caughtUp.Store(true)
		} else if number > lastOfWarmup && !caughtUp.Load() {
			return errors.New("the steady state started during the warmup's stall")
		}
		return fast.send(ctx, message)
	}
	warmup, steady, err := hopLoad{rate: 1000, warmup: 20 * time.Millisecond, duration: 50 * time.Millisecond}.run(t.Context(), cold)
	if check(t, err); steady.latency.Count != 50 {
		t.Errorf("measured %d messages, want 50", steady.latency.Count)
	}
	if l := warmup.latency; l.Count != lastOfWarmup || l.Max < 50 || warmup.rate <= 0 || warmup.rate > 400 {
		t.Errorf("the warmup has %v messages/s and %+v, want 20 messages and the stall in both", warmup.rate, l)
	}
}

func TestHopRunReportsDuplicatesAndBacklogs(t *testing.T) {
	for copies, want := range map[int]string{0: "fell behind", 2: "arrived twice"} {
		_, _, err := hopLoad{rate: 100, duration: time.Minute}.run(t.Context(), copyingHop(copies))
		wantIn(t, fmt.Sprint(err), want)
	}
}

func TestLoadDuringAnOperationStopsWithItAndCountsDuplicates(t *testing.T) {
	l := hopLoad{rate: 100, duration: time.Hour, stallsAllowed: true, during: func(context.Context) error { return nil }}
	_, phase, err := l.run(t.Context(), copyingHop(2))
	if check(t, err); phase.repeats == 0 || int64(phase.repeats) != phase.latency.Count {
		t.Errorf("got %d repeats of %d messages, want one of each", phase.repeats, phase.latency.Count)
	}
}

func TestHopLoadFailsUnlessItCoversItsOperation(t *testing.T) {
	for want, l := range map[string]hopLoad{
		"no quorum": {rate: 100, duration: time.Hour, during: func(context.Context) error { return errors.New("no quorum") }},
		"took more": {rate: 100, during: func(ctx context.Context) error { <-ctx.Done(); return nil }},
	} {
		_, _, err := l.run(t.Context(), copyingHop(1))
		wantIn(t, fmt.Sprint(err), want)
	}
}

func TestPublishedHopsShowRunsThatFellBehind(t *testing.T) {
	c := report.Comparison{Runs: 2}
	c.Row("200/s, p50").Notes = []string{"Redis 7", "NATS 2"}
	for i, values := range [][]float64{{1, 1}, {2, 2}, {3}} {
		c.Row("200/s, p50").Add(hopPaths[i].name, report.UnitMillis, values)
	}
	dir := t.TempDir()
	write(t, filepath.Join(dir, performance), "<!-- hops: written by bench/publish --><!-- end of hops -->")
	check(t, report.WriteFile(filepath.Join(dir, "hops.json"), c.WriteJSON))
	check(t, publish(dir, dir))
	wantIn(t, read(t, dir, performance), "Redis 7, NATS 2",
		"| 200/s, p50 | 1 (1 to 1) | 2 (2 to 2) | 3; fell behind in 1 of 2 runs | fell behind |")
}
