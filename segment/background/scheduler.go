package background

import (
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// protectNanos is how long work stays limited after a small producer's write.
	protectNanos = int64(time.Second)

	// activeNanos is how long a class counts as active after it used the disk.
	activeNanos = int64(20 * time.Millisecond)
)

// Scheduler is the state that all shards and workers share about their disk. It has no locks.
type Scheduler struct {
	delayMax int64 // 0 if scheduling is off
	clock    core.Clock
	sleep    func(nanos int64)

	limited [Writeback + 1]lease // by class; the last is for all background work
	large   lease                // large batches wait for their fsync
	stalled lease                // see rest
	pressed lease                // pressure has widened the window
	active  [len(classNames)]lease
	working [len(classNames)]atomic.Int32 // pieces at the disk

	window  atomic.Int64
	widened atomic.Int64  // the window of work under pressure, while pressed holds
	filled  atomic.Int64  // the window when it last held work back; it grows only while it does
	line    atomic.Uint64 // see line
	reads   readWindow

	// These are sums over all shards.
	journalBytes atomic.Int64 // of the commits in flight
	demand       atomic.Int64 // see Queue.publishDemand
	written      atomic.Int64 // bytes submitted to segments so far

	workerReads workerReads
}

// NewScheduler returns a scheduler whose bulk work should delay a commit by about delayMax. With
// core.DurationUnlimited, it never limits work. Workers call sleep while they wait for their turn.
// If sleep is nil, they never wait, which suits a simulation that runs jobs on its only thread.
func NewScheduler(delayMax time.Duration, clock core.Clock, sleep func(nanos int64)) *Scheduler {
	s := &Scheduler{clock: clock, sleep: sleep}
	if delayMax != core.DurationUnlimited {
		s.delayMax = int64(delayMax)
	}
	s.window.Store(windowMin)
	return s
}

// Protect reports that a small batch is waiting for a commit, at a monotonic time. That limits
// background work. It also limits the writes of heavier producers, if their class is in heavy.
func (s *Scheduler) Protect(now int64, heavy Classes) {
	for class := range Class(len(s.limited)) {
		if s.delayMax > 0 && (class == Writeback || heavy&(1<<class) != 0) {
			s.limited[class].renew(now, protectNanos)
		}
	}
}

// ProtectLarge reports that a batch is waiting for the fsync of its segment, at a monotonic time. That
// limits reads, which are the only work that can queue up at the disk in any amount.
func (s *Scheduler) ProtectLarge(now int64) {
	if s.delayMax > 0 {
		s.large.renew(now, protectNanos)
	}
}

// waits reports whether a class has to get in line, for the sake of small or large batches.
func (s *Scheduler) waits(class Class, now int64) bool {
	return s.Limited(class, now) || (class == Read || class == Scrubbing) && s.large.holds(now)
}

// Limited reports whether a class has to yield to small producers at a monotonic time.
func (s *Scheduler) Limited(class Class, now int64) bool {
	return s.limited[min(class, Writeback)].holds(now)
}

// Active returns the classes that have used the disk since shortly before a monotonic time.
func (s *Scheduler) Active(since int64) (classes Classes) {
	for class := range s.active {
		if s.active[class].holds(since) || s.working[class].Load() > 0 {
			classes |= 1 << class
		}
	}
	return classes
}

// endWork ends a piece that was counted in working, and returns the monotonic time.
func (s *Scheduler) endWork(class Class) int64 {
	now := s.clock.Monotonic()
	s.active[class].renew(now, activeNanos)
	s.working[class].Add(-1)
	return now
}

// lease is a condition that holds until a monotonic time.
type lease struct{ until atomic.Int64 }

// renew makes the lease last for about nanos from now. Most calls write nothing, so that the shards
// rarely take the cache line from each other.
func (l *lease) renew(now, nanos int64) {
	if now+nanos-l.until.Load() >= nanos/16 {
		l.until.Store(now + nanos)
	}
}

func (l *lease) holds(now int64) bool { return now < l.until.Load() }
