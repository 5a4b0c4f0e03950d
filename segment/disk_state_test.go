package segment

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
)

func withFailover(o *storeFixtureOptions) { o.store.Failover = true }

// stallsAfter lets time pass without completing any operation. It returns when the disk counted as stalled, or 0.
func (r *fixture) stallsAfter(limit time.Duration) time.Duration {
	const step = 100 * time.Millisecond
	r.store.Flush(r.clock.mono)
	for passed := step; passed <= limit; passed += step {
		r.clock.advance(int64(step))
		if r.store.Tick(r.clock.mono); r.store.DiskState() == DiskStalled {
			return passed
		}
	}
	return 0
}

func TestAHungWriteIsAStallAfterTheSameTimeWheneverItBegins(t *testing.T) {
	for name, write := range map[string]func(*fixtureReplica){
		"an entry":  func(r *fixtureReplica) { r.appendTurn(1) },
		"a promise": func(r *fixtureReplica) { r.store.Promise(r.log, Promise{Epoch: 2, Leader: 2}, func(Promise) {}) },
	} {
		for sinceCheck := range int64(10) {
			r := newReplica(t, withFailover)
			r.lead(1)
			r.tick(diskCheckNanos)
			r.tick(sinceCheck * diskCheckNanos / 10)
			write(r)
			if got := r.stallsAfter(time.Minute); got != 2*time.Second {
				t.Errorf("%s: the disk stalled after %v, want 2s", name, got)
			}
			r.settle()
			if r.tick(diskCheckNanos); r.store.DiskState() != DiskWorking {
				t.Errorf("%s: the disk is not working after it has caught up", name)
			}
		}
	}
}

func TestADiskThatAlwaysHasWritesWaitingIsWorking(t *testing.T) {
	r := newReplica(t, withFailover)
	r.lead(1)
	for i := range 20 {
		if r.appendTurn(1); r.stallsAfter(1900*time.Millisecond) != 0 {
			t.Fatalf("the disk stalled during write %d, although it completes one every 1.9s", i)
		}
		r.appendTurn(1)
		r.finishIO()
	}
}

func TestAPauseDuringAWriteIsNoStall(t *testing.T) {
	r := newReplica(t, withFailover)
	r.lead(1)
	r.appendTurn(1)
	r.clock.advance(int64(time.Minute))
	if got := r.stallsAfter(time.Minute); got < time.Second {
		t.Errorf("the disk stalled %v after the pause, want at least 1s", got)
	}
}

// waitingFS runs a function during each open and each read.
type waitingFS struct {
	core.FS
	wait func()
}

func (s waitingFS) OpenRead(string) (core.File, error) {
	s.wait()
	return waitingFile{wait: s.wait}, nil
}

type waitingFile struct {
	core.File
	wait func()
}

func (f waitingFile) ReadAt(p []byte, _ int64) (int, error) {
	f.wait()
	return len(p), nil
}

// A fetch from an old segment waits for a worker to read its index, so the shard itself has no operation pending.
func TestAWorkersHungReadIsAStall(t *testing.T) {
	for _, c := range []struct {
		class           background.Class
		seconds, stalls int
	}{{background.Read, 9, 0}, {background.Read, 12, 3}, {background.Scrubbing, 60, 0}} {
		r := newFixture(t, func(o *storeFixtureOptions) { o.delayMax = core.DurationUnlimited })
		r.serve()
		scheduler, stalls := r.store.ports.Scheduler, 0
		wait := func() {
			for range c.seconds {
				_, _ = scheduler.AwaitedFiles(waitingFS{wait: func() {}}, background.Read).OpenRead("another worker's")
				before := r.store.DiskState()
				if r.tick(int64(time.Second)); before == DiskWorking && r.store.DiskState() == DiskStalled {
					stalls++
				}
			}
		}
		file, _ := scheduler.AwaitedFiles(waitingFS{wait: wait}, c.class).OpenRead("index")
		for range 2 {
			_, _ = file.ReadAt(make([]byte, 1), 0)
		}
		if wait(); stalls != c.stalls || r.store.DiskState() != DiskWorking {
			t.Errorf("three operations of %d s for %v caused %d stalls, want %d; the state is now %v",
				c.seconds, c.class, stalls, c.stalls, r.store.DiskState())
		}
	}
}
