package queue

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// A job that crashes its worker interrupts the worker's other jobs too. So that they are not
// dead-lettered with it, a job runs alone after two crashes in a row, or after one that leaves it a single
// attempt. It goes to a worker without other jobs from this shard, which gets none until the attempt ends.
//
// If no worker is idle, one is drained: it gets no more jobs until it is. A slow job must not block the
// queue, so after one lease timeout, any worker will do. Likewise, a job runs alone for at most one
// lease timeout.

// isolationCheckInterval is how often a group checks whether a worker has finished its jobs in other
// partitions.
const isolationCheckInterval = 50 * time.Millisecond

// drain is a group's search for an idle worker.
type drain struct {
	consumer *consumer // gets no other jobs
	until    int64     // monotonic; 0 while no job waits to run alone
	polls    bool      // the group's timer must fire after isolationCheckInterval
}

// isolation is a subscription's part in running a job alone.
type isolation struct {
	drainsFor *queueGroup
	level     *level // of the last job that it got to run alone; nil once that has ended
	offset    int64
	holder    uint32
	until     int64 // monotonic
}

// aloneLevel returns the highest level with a job that waits to run alone, or nil. It ignores jobs that
// the circuit breaker or a download holds back.
func (q *queueGroup) aloneLevel() *level {
	for _, v := range slices.Backward(q.levels) {
		if v.window.ReadyAlone() == 0 {
			continue
		}
		if _, found := v.nextAlone(); found {
			return v
		}
	}
	return nil
}

func (v *level) nextAlone() (offset int64, found bool) {
	return v.window.NextAlone(&window.ClaimLimits{Start: v.claimStart(), AttemptsBelow: v.queue.attemptsBelow()})
}

// idle reports whether the worker has no jobs from this shard.
func (l *leaseSubscription) idle() bool {
	busy := func(s *consumer) bool {
		return slices.ContainsFunc(s.queue.levels, func(v *level) bool { return v.window.HasLeases(s.holder) })
	}
	return !l.Delivering() && !slices.ContainsFunc(l.Partitions, busy) && !slices.ContainsFunc(l.departed, busy)
}

func (l *leaseSubscription) runsAlone() bool {
	if v := l.level; v != nil && (v.removed || v.queue.partition.Retired ||
		v.queue.shard().Now >= l.until || !v.window.Running(l.offset, l.holder)) {
		l.level = nil
	}
	return l.level != nil
}

func (l *leaseSubscription) draining() bool {
	if q := l.drainsFor; q != nil && (q.drain.consumer == nil || q.drain.consumer.subscription != l ||
		q.drain.consumer.Ended || q.shard().Now >= q.drain.until || q.aloneLevel() == nil) {
		l.drainsFor = nil
	}
	return l.drainsFor != nil
}

// isolated reports whether the consumer must get no job now.
func (s *consumer) isolated() bool {
	l := s.subscription
	return l.runsAlone() || l.draining() && (l.drainsFor != s.queue || !l.idle())
}

// makesWay reports whether the consumer must wait because of a job that runs alone. It first drains the
// consumer if the group needs an idle worker.
func (s *consumer) makesWay() bool {
	q, l, d := s.queue, s.subscription, &s.queue.drain
	alone := q.aloneLevel() != nil
	if alone {
		q.requestTurn()
	}
	if !alone || !q.hasTurn() {
		d.consumer, d.until = nil, 0
	} else if !l.runsAlone() && !l.draining() {
		if d.until == 0 {
			d.until = q.shard().Now + int64(q.config().AckTimeout)
		}
		if l.CanDeliver() && (d.consumer == nil || d.consumer == s || d.consumer.Ended) {
			d.consumer, l.drainsFor = s, q
		}
	}
	waits := s.isolated() || alone && !s.claimable()
	if waits || alone {
		d.polls = true
		q.arm()
	}
	return waits
}

// takesAlone returns the level of a job that the consumer may run alone now, or nil.
func (s *consumer) takesAlone() *level {
	q := s.queue
	v := q.aloneLevel()
	if v != nil && q.hasTurn() && (q.drain.until != 0 && q.shard().Now >= q.drain.until || s.subscription.idle()) {
		return v
	}
	return nil
}

// claimAlone is like claim, for a job that must run alone.
func (s *consumer) claimAlone(v *level) (window.Span, bool) {
	limits := s.claimLimits(v, 1)
	offset, _ := v.nextAlone()
	limits.Start, limits.End, limits.SkipAlone = offset, min(limits.End, offset+1), false
	span, changed := v.claim(&limits)
	if span.Records > 0 {
		s.subscription.isolation = isolation{level: v, offset: offset, holder: s.holder,
			until: s.queue.shard().Now + int64(s.queue.config().AckTimeout)}
		s.queue.drain.consumer = nil
	}
	return span, changed
}
