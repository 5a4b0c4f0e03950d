package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// A partition's side of the group's circuit breaker, which is in package limit.

// countOutcomes takes down for the circuit breaker how deliveries have ended.
func (q *queueGroup) countOutcomes(succeeded, failed int) {
	if failed > 0 {
		q.count(group.QueueCounts{Failed: uint64(failed)})
	}
	if t := q.permits; t != nil && q.settings.HasBreaker() && succeeded+failed > 0 {
		t.next.Succeeded += succeeded
		t.next.Failed += failed
		q.failing = failed > 0
	}
}

// attemptsBelow spares records that have failed before while deliveries fail: those that were tried
// least go first, so that an outage takes one attempt of many records and not all of a few. 0: any.
func (q *queueGroup) attemptsBelow() int {
	if !q.failing || !q.settings.HasBreaker() {
		return 0
	}
	least := q.levels[0].leastAttempts()
	for _, v := range q.levels[1:] {
		least = min(least, v.leastAttempts())
	}
	return least + 1
}

// noteBreaker keeps what the limiter has said for the next one. To find an outage again after each
// restart would cost the backlog its attempts.
func (q *queueGroup) noteBreaker(open bool) {
	q.breakerOpen = open
	if open == q.breakerStored || !q.begun() || q.partition.Gone || q.shard().Stopping ||
		!q.shard().writes(core.LevelWindows) {
		return
	}
	op := window.Op{Kind: window.CloseBreaker}
	if q.breakerStored = open; open {
		op.Kind = window.OpenBreaker
	}
	q.levels[0].add(op)
}

// loadBreaker looks at what is stored, when ops may have been lost.
func (q *queueGroup) loadBreaker() {
	q.breakerStored = q.begun() && q.levels[0].window.BreakerOpen
}
