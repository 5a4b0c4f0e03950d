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

// stallsWhileSegmentsHang is stallsAfter on a disk whose journal completes an append to the busy log in every step.
func (r *fixture) stallsWhileSegmentsHang(busy *storeFixtureOwner) time.Duration {
	const step = 100 * time.Millisecond
	ops := make([]*core.DiskOp, 64)
	for passed := step; passed <= 15*time.Second; passed += step {
		busy.append(1, 10)
		r.store.Flush(r.clock.mono)
		for _, op := range ops[:r.driver.Reap(ops)] {
			if _, toJournal := op.Owner.(*journalGroup); toJournal || op.Lane == core.LaneJournal {
				r.store.Complete(op)
			}
		}
		if r.stallsAfter(step) != 0 {
			return passed
		}
	}
	return 0
}

func TestTheJournalsProgressDoesNotExcuseASegment(t *testing.T) {
	const large = 600 << 10 // bypasses the journal
	for name, c := range map[string]struct {
		failover bool
		level    core.Durability
		want     time.Duration
	}{
		"a cluster node":            {true, core.DurabilitySync, 2 * time.Second},
		"a single broker":           {false, core.DurabilitySync, 10 * time.Second},
		"only its fsync is awaited": {true, core.DurabilityBatch, 2 * time.Second},
	} {
		r := newFixture(t, func(o *storeFixtureOptions) { o.store.Failover = c.failover })
		logs := r.serve(2, 3)
		logs[0].append(1, large) // creates the segment
		r.settle()
		r.tick(diskCheckNanos)
		if logs[0].appendAt(c.level, 1, large); c.level != core.DurabilitySync {
			r.until("the write", func() bool { return logs[0].log.WrittenIndex() == logs[0].log.LastIndex() })
			logs[0].append(1, 10)
		}
		if got := r.stallsWhileSegmentsHang(logs[1]); got != c.want {
			t.Errorf("%s: the disk stalled after %v, want %v", name, got, c.want)
		}
	}
}

func TestASlowFsyncThatNoAckNeedsIsNoStall(t *testing.T) {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.store.Failover, o.log.Durability = true, core.DurabilityBatch
	})
	o := r.serve(2)[0]
	o.append(1, 10) // the first write always has an fsync
	r.settle()
	o.appendAt(core.DurabilityBatch, 1, 10)
	r.until("the write", func() bool { return o.log.WrittenIndex() == o.log.LastIndex() })
	r.store.logs.requestSyncAll(o.log)
	if got := r.stallsAfter(5 * time.Second); got != 0 || !r.store.journal.syncing {
		t.Errorf("the disk stalled after %v, and an fsync is running: %t; want no stall during one", got, r.store.journal.syncing)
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
