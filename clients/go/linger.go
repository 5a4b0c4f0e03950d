package pulsemq

import (
	"slices"
	"time"
)

// lingerSlots is the number of partitions with requests in flight at which batches of idle
// partitions start to linger.
const lingerSlots = 4

// The default linger grows with the number of partitions that have requests in flight. Otherwise, keys
// that are spread over a wide topic would make tiny batches, and the broker pays for each batch. It also
// takes many pending messages, because senders that wait for each result would gain nothing.
const (
	lingerPerPartition = 125 * time.Microsecond
	lingerPerMessage   = 4 * time.Microsecond
	lingerDefaultMax   = 25 * time.Millisecond
)

// linger returns how long a batch may wait for more messages. Only a queue's step may call it.
func (p *Producer) linger() time.Duration {
	grown := time.Duration(p.gate.busy) * lingerPerPartition
	if p.config.lingerSet || grown <= p.config.linger {
		return p.config.linger
	}
	return max(p.config.linger, min(grown, time.Duration(p.outstanding())*lingerPerMessage, lingerDefaultMax))
}

// lingerGate decides which open batches of idle partitions skip their linger. A partition takes a
// slot while it has a request in flight, and a free slot goes to the oldest waiting batch. Batches
// that are due bypass the gate, so busy can exceed lingerSlots.
//
// Only a queue's step uses the gate, so it needs no lock. A step follows the end of every request.
type lingerGate struct {
	busy    int
	waiting taskHeap // of *lingerState, ordered by the time at which the batch was opened
}

// lingerState is a queue's state at the gate. It has its own heap position, because the queue is also
// in the scheduler's heap.
type lingerState struct {
	*queue
	taskState
	busy bool
}

// beginStep takes q out of the line. It returns there only if it is waiting for a slot again, so
// a queue that can't send never blocks the others.
func (g *lingerGate) beginStep(q *queue) {
	g.waiting.set(&q.linger, time.Time{})
	g.count(q)
}

// admit reports whether the open batch of q may be sent now. If not, q waits for a slot.
func (g *lingerGate) admit(q *queue) bool {
	opened := q.open.opened
	if g.busy < lingerSlots && (len(g.waiting) == 0 || !g.waiting[0].pos().at.Before(opened)) {
		return true
	}
	q.linger.queue = q
	g.waiting.set(&q.linger, opened)
	return false
}

// endStep offers a free slot to the oldest waiting batch, whose step then offers the next one.
func (g *lingerGate) endStep(q *queue) {
	g.count(q)
	if g.busy < lingerSlots && len(g.waiting) > 0 {
		q.producer.look(g.waiting[0].(*lingerState).queue)
	}
}

// count takes or frees the slot of q. Batches that have timed out or await a retry need no slot.
func (g *lingerGate) count(q *queue) {
	if q.linger.busy {
		g.busy--
	}
	q.linger.busy = slices.ContainsFunc(q.inFlight, func(b *batch) bool { return !b.retry && !b.over })
	if q.linger.busy {
		g.busy++
	}
}
