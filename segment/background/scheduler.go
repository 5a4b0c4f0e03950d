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

	limited        lease // all classes but Produce are limited
	produceLimited lease
	pressed        lease // pressure has widened the window
	active         [len(classNames)]lease

	window atomic.Int64
	filled atomic.Int64  // the window when it last held work back; it grows only while it does
	line   atomic.Uint64 // see line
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
// background work. If the batch is from a light producer, it also limits the writes of heavy ones.
func (s *Scheduler) Protect(now int64, light bool) {
	if s.delayMax == 0 {
		return
	}
	s.limited.renew(now, protectNanos)
	if light {
		s.produceLimited.renew(now, protectNanos)
	}
}

// Limited reports whether a class has to wait for the window at a monotonic time.
func (s *Scheduler) Limited(class Class, now int64) bool {
	if class == Produce {
		return s.produceLimited.holds(now)
	}
	return s.limited.holds(now)
}

// Active returns the classes that have used the disk since shortly before a monotonic time.
func (s *Scheduler) Active(since int64) (classes Classes) {
	for class := range s.active {
		if s.active[class].holds(since) {
			classes |= 1 << class
		}
	}
	return classes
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
