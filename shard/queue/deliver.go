package queue

import (
	"math"

	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/push"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// Members of a group compete for the records of a partition: whoever waits has a turn.

// Want is what a delivery reads.
func (q *queueGroup) Want() int64 { return queueGrantBytes }

// Serve begins deliveries to those who wait, in turn.
func (q *queueGroup) Serve() push.Next {
	p, m := q.partition, q.shard()
	if p.Gone || m.Stopping || q.paused || q.window == nil {
		return push.Done
	}
	q.trim()
	for without := 0; q.ready.Len() > without && q.claimable() && !q.paused; {
		s := q.ready.Front()
		l := s.subscription
		switch {
		case s.Ended:
			q.ready.Pop()
			continue
		case !l.Able():
			q.ready.Pop()
			s.rest()
			l.announceMore()
			continue
		case p.Exhausted():
			return push.InTurn
		case !l.Fits(queueGrantBytes):
			q.ready.Pop()
			s.rest()
			continue
		case !m.Readable(queueGrantBytes):
			return push.WithoutMemory
		}
		limits := s.claimLimits(q.part(l.Credit))
		span, spent := q.window.Claim(&limits, q.spent[:0])
		q.giveUpAll(spent, window.Spent)
		q.spent = spent[:0]
		if span.Records == 0 && len(spent) > 0 {
			continue
		}
		q.ready.Push(q.ready.Pop())
		if span.Records == 0 {
			// what could be leased lies above the high watermark, or is on its last delivery
			without++
			continue
		}
		without = 0
		l.Read(&s.reserve(span).Delivery)
		if m.Leasable.Len() > 0 {
			return push.InTurn // what credit is left is for the partitions that wait, in turn
		}
	}
	return push.Done
}

// part is how many records the next delivery takes: what there is is shared among those who wait.
func (q *queueGroup) part(credit int64) int64 {
	there := int64(q.window.Ready()) + max(0, int64(q.partition.HighWatermark())-q.window.High())
	even := (there + int64(q.ready.Len()) - 1) / int64(q.ready.Len())
	return min(credit, max(even, queueShareMin))
}

// Begin goes on with the windows that a start has found.
func (p *Partition) Begin() {
	for _, group := range p.Cursors.Table.QueueNames() {
		q := p.queueFor(group)
		q.window.Started(p.shard.Now, func(attempts uint16) int64 {
			if p.shard.Options.Cluster != nil {
				return max(q.rest(attempts), int64(failoverGrace))
			}
			return q.rest(attempts)
		})
		q.trim()
		q.arm()
		q.writeDeadLetters()
	}
}

// Wake goes on with groups for which there may be new records, or fewer old ones.
func (p *Partition) Wake() {
	for _, q := range p.list {
		q.trim()
		q.enqueue()
	}
}

// trim settles what the log does not hold any more.
func (q *queueGroup) trim() {
	start := q.partition.Replica.LogStartOffset()
	if q.window == nil || q.shard().Stopping || int64(start) <= q.window.Oldest() ||
		start <= q.trimmed {
		return
	}
	q.count(group.QueueCounts{Trimmed: uint64(q.window.Unsettled(int64(start)))})
	q.trimmed = start
	q.add(window.Op{Kind: window.Settle, Base: q.window.Oldest(), Next: int64(start)})
}

// Expire ends what is over.
func (q *queueGroup) Expire() {
	q.paused = false
	m := q.shard()
	if q.window == nil || q.partition.Gone || m.Stopping {
		return
	}
	e := q.window.Expire(m.Now, m.SteadyWall(), q.attemptsMax(), q.rest)
	q.count(group.QueueCounts{TimedOut: uint64(e.Over)})
	q.giveUpAll(e.Spent, window.TimedOut)
	q.giveUpAll(e.Left, window.Abandoned)
	q.forgetLeft()
	q.trim()
	q.writeDeadLetters()
	q.enqueue()
	lease, delay := q.window.Due()
	if delay != math.MaxInt64 {
		lease = min(lease, m.Due(delay))
	}
	if lease != math.MaxInt64 {
		q.due = max(lease, m.Now+int64(queueLookEvery))
		m.Wheel.Arm(&q.timer, q, q.due)
	}
}
