package limit

import (
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// rateStep is how often tokens are handed out. Without batching, a high rate would release them one
// by one, each in its own delivery.
const rateStep = int64(4 * time.Millisecond)

// Limiter enforces the limits of one queue group by handing out permits to its partitions. A permit
// lets a partition deliver one record. Times are nanoseconds of the monotonic clock.
//
// Invariants: Limiter.held is the sum of every holder's held, inherited and reserved fields. A
// holder is in the waiting queue if and only if its queued flag is set.
type Limiter struct {
	config  core.QueueGroupConfig
	notify  func(core.PartitionID)
	readyAt int64
	bucket  Bucket
	breaker breaker

	held        int
	holders     []*holder
	byPartition map[core.PartitionID]*holder
	waiting     core.Queue[*holder]
	sweepAt     int64
}

// holder is the limiter's state for one partition.
type holder struct {
	partition  core.PartitionID
	epoch      core.LeaderEpoch
	number     uint64 // sequence number of the latest report
	responded  int    // permits granted for that report
	reportedAt int64

	held, wanted int
	queued       bool
	tookOver     bool // see Report.TookOver

	reserved, inherited           int // set aside for its next report; held by former leaders
	reservedUntil, inheritedUntil int64
}

// New returns a Limiter. It calls notify when permits are reserved for a partition's next report.
func New(now int64, config core.QueueGroupConfig, notify func(core.PartitionID)) *Limiter {
	readyAt := now + int64(WarmUp)
	return &Limiter{config: config, notify: notify, readyAt: readyAt, bucket: Bucket{readyAt},
		byPartition: map[core.PartitionID]*holder{}}
}

// Configure applies new settings and cancels reservations made under the old ones.
func (l *Limiter) Configure(config core.QueueGroupConfig) {
	if config == l.config {
		return
	}
	for _, h := range l.holders {
		l.unreserve(h)
	}
	if l.config = config; !config.HasBreaker() {
		l.breaker = breaker{}
	}
}

// Report processes a partition's report and returns the permits granted. The number argument is a
// sequence number that increases with each report from one leader. A duplicate report gets the same
// result, and an outdated one gets no permits.
func (l *Limiter) Report(now int64, number uint64, r Report) (permits int) {
	h := l.byPartition[r.Partition]
	switch {
	case h == nil:
		h = l.holder(r.Partition)
	case r.Epoch > h.epoch:
		h.inherited, h.held, h.inheritedUntil = h.inherited+h.held, 0, now+int64(HandoverTime)
	case r.Epoch < h.epoch || number < h.number:
		return 0
	case number == h.number:
		return h.responded
	}
	if h.tookOver = r.TookOver; h.tookOver {
		l.held, h.inherited = l.held-h.inherited, 0
	}
	l.held += r.Held - h.held
	h.epoch, h.number, h.reportedAt, h.held, h.wanted = r.Epoch, number, now, r.Held, r.Wanted
	l.bucket.Refund(l.interval(), r.Unused)
	wasOpen := l.breaker.open
	if r.BreakerOpen {
		l.breaker.inherit(&l.config, now)
	}
	if l.breaker.count(&l.config, now, r.Succeeded, r.Failed); l.breaker.open && !wasOpen {
		for _, other := range l.holders {
			l.unreserve(other)
		}
	}
	l.enqueue(h)
	l.distribute(now, h)
	h.responded = min(h.reserved, h.wanted)
	h.held += h.responded
	h.reserved -= h.responded
	l.unreserve(h)
	return h.responded
}

// holder finds or adds a partition.
func (l *Limiter) holder(id core.PartitionID) *holder {
	h := l.byPartition[id]
	if h == nil {
		h = &holder{partition: id}
		l.byPartition[id], l.holders = h, append(l.holders, h)
	}
	return h
}

// enqueue makes a partition wait for permits if it needs any.
func (l *Limiter) enqueue(h *holder) {
	if h.wanted > 0 && h.reserved == 0 && !h.queued {
		h.queued = true
		l.waiting.Push(h)
	}
}

func (l *Limiter) interval() int64 { return l.config.RateMax.Interval() }

func (l *Limiter) unreserve(h *holder) {
	l.bucket.Refund(l.interval(), h.reserved)
	l.held -= h.reserved
	h.reserved = 0
}

// distribute divides the free permits among the waiting partitions in FIFO order.
func (l *Limiter) distribute(now int64, reporting *holder) {
	// After the rate is raised, the next token must not wait for the old interval.
	l.bucket.Due = min(l.bucket.Due, max(now, l.readyAt)+l.interval())
	for free, _ := l.free(now); free > 0 && l.waiting.Len() > 0; {
		even := (free-1)/l.waiting.Len() + 1
		h := l.waiting.Pop()
		h.queued, h.reserved, h.reservedUntil = false, min(h.wanted, even), now+int64(reservationTimeout)
		free -= h.reserved
		l.held += h.reserved
		l.bucket.Take(now-now%rateStep, l.interval(), h.reserved)
		if h != reporting && h.reserved > 0 {
			l.notify(h.partition)
		}
	}
}

// free returns how many permits can be granted now, and which limit caps that number.
func (l *Limiter) free(now int64) (int, proto.QueueHold) {
	free, hold := l.config.InFlightMax-l.held, proto.QueueHoldConcurrency
	if l.config.RateMax != core.RateUnlimited {
		if tokens := l.bucket.Tokens(now-now%rateStep, l.interval()); tokens < free {
			free, hold = tokens, proto.QueueHoldRate
		}
	}
	switch {
	case now < l.readyAt:
		return 0, proto.QueueHoldCoordinator
	case !l.breaker.open:
		return free, hold
	case now < l.breaker.trialAt(&l.config):
		return 0, proto.QueueHoldBreaker
	}
	return min(free, 1-l.held), proto.QueueHoldBreaker
}

// Hold returns the limit that currently blocks the group's deliveries, if any.
func (l *Limiter) Hold(now int64) proto.QueueHold {
	if free, hold := l.free(now); free <= 0 || l.breaker.open {
		return hold
	}
	return proto.QueueHoldNone
}

// BreakerOpen reports whether the circuit breaker is open.
func (l *Limiter) BreakerOpen() bool { return l.breaker.open }

// Advance expires old state and distributes free permits. It returns when to call it again, or
// math.MaxInt64 if no partition is waiting.
func (l *Limiter) Advance(now int64) (due int64) {
	if now >= l.sweepAt {
		l.sweepAt = now + int64(Burst)
		l.holders = slices.DeleteFunc(l.holders, func(h *holder) bool { return l.sweep(now, h) })
	}
	l.distribute(now, nil)
	switch {
	case l.waiting.Len() == 0:
		return math.MaxInt64
	case l.Hold(now) == proto.QueueHoldRate:
		return min(l.sweepAt, l.bucket.Due+rateStep)
	}
	return l.sweepAt
}

// sweep expires the permits that are reserved for a partition, and those that its former leaders
// held. If the partition has stopped reporting, sweep drops it and returns true.
func (l *Limiter) sweep(now int64, h *holder) (forgotten bool) {
	forgotten = now-h.reportedAt > int64(ReportTimeout)
	if now >= h.reservedUntil || forgotten {
		l.unreserve(h)
	}
	if now >= h.inheritedUntil {
		l.held -= h.inherited
		h.inherited = 0
	}
	if forgotten {
		l.held -= h.held
		h.wanted = 0 // it may still be in the waiting queue
		delete(l.byPartition, h.partition)
	}
	return forgotten
}
