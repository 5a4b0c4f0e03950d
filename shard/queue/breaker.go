package queue

import (
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// This file is a partition's side of the group's circuit breaker, which is in package limit.

// countOutcomes records delivery outcomes for the circuit breaker.
func (q *queueGroup) countOutcomes(succeeded, failed int) {
	if failed > 0 {
		q.count(progress.QueueCounts{Failed: uint64(failed)})
	}
	if t := q.permits; t != nil && q.settings.HasBreaker() && succeeded+failed > 0 {
		t.next.Succeeded += succeeded
		t.next.Failed += failed
		q.breaker.failing = failed > 0
	}
}

// attemptsBelow returns a limit for the next delivery: only records with fewer attempts than that
// are delivered. 0 means no limit. While deliveries are failing, the records with the fewest
// attempts go first. An outage then costs many records one attempt each, instead of exhausting the
// retries of a few.
func (q *queueGroup) attemptsBelow() int {
	if !q.breaker.failing || !q.settings.HasBreaker() {
		return 0
	}
	least := q.levels[0].leastAttempts()
	for _, v := range q.levels[1:] {
		least = min(least, v.leastAttempts())
	}
	return least + 1
}

// noteBreaker stores the circuit breaker state that the limiter reported, so that the next limiter
// can start in that state. Otherwise every restart during an outage would close the breaker, and
// the waiting jobs would use up their attempts.
func (q *queueGroup) noteBreaker(open bool) {
	q.breaker.open = open
	if open == q.breaker.stored || !q.started() || q.partition.Retired || q.shard().Stopping {
		return
	}
	op := window.Op{Kind: window.CloseBreaker}
	if q.breaker.stored = open; open {
		op.Kind = window.OpenBreaker
	}
	q.levels[0].add(op)
}
