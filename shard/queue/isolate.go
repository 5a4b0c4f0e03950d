package queue

import (
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// A job that crashes its worker interrupts the worker's other jobs too. A job becomes a suspect after two
// crashes in a row, or after one that leaves it a single attempt. A suspect runs alone, which means without
// other suspects, so healthy jobs are not dead-lettered with a poison job. A slow suspect holds the others
// back for at most one lease timeout.
//
// Ordinary jobs share the worker with a suspect, except during a short quiet period. In that period, the worker
// is drained and then gets only suspects, so a job that crashes quickly interrupts nothing (ADR 19).

const (
	// isolationCheckInterval is how often a group checks whether a worker has finished its jobs in other
	// partitions.
	isolationCheckInterval = 50 * time.Millisecond

	// quietPeriod is the longest time for which suspects keep ordinary jobs from a worker.
	quietPeriod = time.Second

	// ordinaryPeriod is the time between a worker's quiet periods. It is also how long ordinary jobs go first
	// after a suspect has crashed again. Otherwise a poison job could be the first job of every new worker.
	ordinaryPeriod = 9 * time.Second
)

// drain is a group's search for an idle worker.
type drain struct {
	consumer *consumer // gets no other jobs during its quiet period
	polls    bool      // the group's timer must fire after isolationCheckInterval
	// Ordinary jobs go first until yieldUntil, which is monotonic. It is math.MaxInt64 from a suspect's
	// crash until a worker asks for jobs.
	yieldUntil int64
}

// isolation is a subscription's part in running a job alone.
type isolation struct {
	drainsFor *queueGroup
	level     *level // of the last job that it got to run alone; nil once that has ended
	offset    int64
	holder    uint32
	until     int64 // monotonic

	quietUntil int64 // the end of its latest quiet period; monotonic
	hadSuspect bool  // its latest delivery was a suspect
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

// quiet reports whether the consumer's worker is in a quiet period.
func (s *consumer) quiet() bool { return s.queue.shard().Now < s.subscription.quietUntil }

// draining reports whether the group is waiting for a worker to become idle.
func (q *queueGroup) draining() bool {
	s := q.drain.consumer
	return s != nil && !s.gone() && s.quiet() && s.subscription.drainsFor == q && q.aloneLevel() != nil
}

func (l *leaseSubscription) draining() bool {
	if q := l.drainsFor; q != nil && (!q.draining() || q.drain.consumer.subscription != l) {
		l.drainsFor = nil
	}
	return l.drainsFor != nil
}

// isolated reports whether the consumer must get no job now.
func (s *consumer) isolated() bool {
	l := s.subscription
	return s.quiet() && (l.runsAlone() || l.draining() && (l.drainsFor != s.queue || !l.idle()))
}

// makesWay reports whether the consumer must wait because of a job that runs alone. It first drains the
// consumer if the group needs an idle worker.
func (s *consumer) makesWay() bool {
	q, l, d := s.queue, s.subscription, &s.queue.drain
	if d.yieldUntil == math.MaxInt64 {
		d.yieldUntil = q.shard().Now + int64(ordinaryPeriod)
	}
	v := q.aloneLevel()
	if v != nil {
		q.requestTurn()
		if l.CanDeliver() && !q.draining() && !l.draining() && s.mayTakeSuspect() &&
			!slices.ContainsFunc(q.levels[v.number+1:], s.claimableAt) && s.beginQuiet() {
			d.consumer, l.drainsFor = s, q
		}
	}
	waits := s.isolated() || v != nil && !s.claimable()
	if waits || v != nil {
		d.polls = true
		q.arm()
	}
	return waits
}

// beginQuiet starts a quiet period if one is allowed, and reports whether the worker is in one.
func (s *consumer) beginQuiet() bool {
	l, now := s.subscription, s.queue.shard().Now
	if l.quietUntil == 0 || now >= l.quietUntil+int64(ordinaryPeriod) {
		l.quietUntil = now + int64(quietPeriod)
	}
	return s.quiet()
}

// noteCrash is called before the consumer's leases are abandoned.
func (s *consumer) noteCrash() {
	if l := s.subscription; l.runsAlone() && l.level.queue == s.queue {
		s.queue.drain.yieldUntil = math.MaxInt64
	}
}

func (s *consumer) mayTakeSuspect() bool {
	q, l := s.queue, s.subscription
	return q.hasTurn() && !l.runsAlone() && (q.shard().Now >= q.drain.yieldUntil ||
		l.idle() && !slices.ContainsFunc(l.Partitions, (*consumer).hasOrdinaryJobs))
}

func (s *consumer) hasOrdinaryJobs() bool { return slices.ContainsFunc(s.queue.levels, s.claimableAt) }

// takesAlone returns the level of a job that the consumer may run alone now, or nil. Outside a quiet period,
// suspects alternate with the ordinary jobs of their level.
func (s *consumer) takesAlone() *level {
	q, l := s.queue, s.subscription
	v := q.aloneLevel()
	if v == nil || !s.mayTakeSuspect() || q.draining() && !l.idle() || l.hadSuspect && !s.quiet() && s.claimableAt(v) {
		return nil
	}
	return v
}

// claimAlone is like claim, for a job that must run alone.
func (s *consumer) claimAlone(v *level) (window.Span, bool) {
	limits := s.claimLimits(v, 1)
	offset, _ := v.nextAlone()
	limits.Start, limits.End, limits.SkipAlone = offset, min(limits.End, offset+1), false
	span, changed := v.claim(&limits)
	if span.Records > 0 {
		l := s.subscription
		l.level, l.offset, l.holder, l.hadSuspect = v, offset, s.holder, true
		l.until = s.queue.shard().Now + int64(s.queue.config().AckTimeout)
		s.queue.drain.consumer = nil
	}
	return span, changed
}
