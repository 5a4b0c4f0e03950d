package queue

import (
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/push"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// A group's workers compete for a partition's records. Waiting workers are served round-robin.

// NextReadSize returns the expected size of the next delivery.
func (q *queueGroup) NextReadSize() int64 {
	if q.workers.ready.Len() == 0 || q.workers.ready.Front().gone() {
		return queueGrantBytes
	}
	return q.workers.ready.Front().subscription.Client.ExpectedSize(queueGrantBytes)
}

// Serve starts deliveries to the waiting workers, round-robin.
func (q *queueGroup) Serve() push.Next {
	p, m := q.partition, q.shard()
	if p.refreshSettings(); p.Retired || m.Stopping || q.wakeup.stalled || !q.started() {
		return push.Done
	}
	p.ChargeRead(0) // begins the time slice, so that it also limits groups that have nothing to read
	q.trim()
	q.makeSparse()
	if q.lacksLevels() {
		q.addLevels()
		return push.Done
	}
	for _, v := range q.levels {
		v.shedDead()
		v.countStranded()
	}
	if q.needsScan() || q.settings.Paused || q.levels[0].outOfCapacity() {
		defer q.arm()
	}
	for without := 0; ; {
		admitted, more := q.scan()
		if admitted {
			without = 0
		}
		for _, v := range q.levels {
			v.noteKeys()
		}
		if q.workers.ready.Len() <= without || !q.claimable() || q.wakeup.stalled {
			return q.afterServing(more)
		}
		s := q.workers.ready.Front()
		l := s.subscription
		switch {
		case s.gone():
			q.workers.ready.Pop()
			continue
		case s.makesWay(): // it must not ask for credit, which it would take from other shards in vain
			q.workers.ready.Push(q.workers.ready.Pop())
			without++
			continue
		case !l.CanDeliver():
			q.workers.ready.Pop()
			s.park()
			l.announceMore()
			continue
		case q.permitted() == 0:
			q.requestPermits()
			continue
		case p.ReadBudgetExhausted():
			return push.Requeue
		case !l.Fits(queueGrantBytes):
			q.workers.ready.Pop()
			s.park()
			continue
		case !m.MayRead(q.NextReadSize()):
			return push.AwaitMemory
		}
		v, span, changed := s.claim()
		if span.Records == 0 && changed {
			continue
		}
		q.workers.ready.Push(q.workers.ready.Pop())
		if span.Records == 0 {
			// This worker can't take any of the remaining records: they are not visible yet or
			// are on their final attempt.
			without++
			continue
		}
		without = 0
		q.partition.Read(&s.reserve(v, span).Read)
		// A backlog leaves the remaining credit to other waiting partitions. Early leases can't wait for
		// the next turn, because they would miss their jobs' commit.
		if m.Leasable.Len() > 0 && span.Base < int64(p.StableOffset()) {
			return push.Requeue
		}
	}
}

// afterServing returns the group's next step when nothing can be delivered.
func (q *queueGroup) afterServing(moreToScan bool) push.Next {
	switch {
	case !moreToScan:
		return push.Done
	case q.partition.ReadBudgetExhausted(), q.shard().HasReadMemory(queueGrantBytes):
		return push.Requeue
	}
	return push.AwaitMemory
}

// claim reserves the records for the consumer's next delivery. The changed result is true if it
// came across records that have no attempts left or must wait for another record with the same key.
// Calling claim again may then find other records.
func (s *consumer) claim() (v *level, span window.Span, changed bool) {
	q := s.queue
	below := q.attemptsBelow()
	suspects := s.takesAlone()
	v, turn := s.nextLevel(below, suspects)
	if v != nil && v == suspects {
		if span, changed = s.claimAlone(v); span.Records > 0 || changed {
			return v, span, changed
		}
		v, turn = s.nextLevel(below, nil)
	}
	s.subscription.hadSuspect = false
	if v == nil {
		return nil, span, false
	}
	limits := s.claimLimits(v, min(v.deliverySize(s.subscription.Credit), turn, q.permitted()))
	limits.AttemptsBelow = below
	span, changed = v.claim(&limits)
	return v, span, changed
}

func (v *level) claim(limits *window.ClaimLimits) (span window.Span, changed bool) {
	q, waiting := v.queue, v.window.KeyWaiting()
	span, q.exhausted = v.window.Claim(limits, q.exhausted[:0])
	v.failAllPermanently(q.exhausted, window.Exhausted)
	v.served += int64(span.Records)
	if q.permits != nil {
		q.permits.left -= span.Records
	}
	return span, len(q.exhausted) > 0 || v.window.KeyWaiting() > waiting
}

// deliverySize returns the size of the next delivery. Available records are split evenly among
// waiting workers.
func (v *level) deliverySize(credit int64) int64 {
	q, available := v.queue, int64(v.window.Ready())
	if v.scanner == nil {
		available += max(0, q.jobsEnd()-v.window.High())
	} else if available >= readAheadRecords {
		available += v.newRecords() // the scanner stopped only because it has admitted enough
	}
	even := (available + int64(q.workers.ready.Len()) - 1) / int64(q.workers.ready.Len())
	return min(credit, max(even, deliveryRecordsMin))
}

// Start resumes the windows that were recovered at startup. That needs the groups' retry policies, so
// if there is no metadata yet, the groups stall until refreshSettings calls Start again.
func (p *Partition) Start() {
	p.awaitsView = p.shard.view() == nil && p.Offsets.Table.Queues() > 0
	for _, group := range p.Offsets.Table.QueueNames() {
		q := p.queueFor(group)
		if p.awaitsView {
			q.stall()
			continue
		}
		q.wakeup.stalled = false
		p.shard.Wheel.Disarm(&q.wakeup.timer)
		q.recoverLeases()
		q.trim()
		q.arm()
		q.writeDeadLetters()
		q.enqueue() // a level may lag behind the others
	}
	for w := range p.Offsets.Table.AllWindows {
		if w.Requeueable() > 0 || len(w.Spans) > 0 {
			p.Archiver().CheckSoon()
			break
		}
	}
	p.surveyArchive()
	p.starter.proceed()
}

// LogAdvanced rechecks the groups after records may have been appended or trimmed.
func (p *Partition) LogAdvanced() {
	for _, q := range p.list {
		if !q.finished() {
			q.trim()
			q.enqueue()
		}
	}
	if p.archiver != nil {
		p.archiver.LogAdvanced()
	}
}

// finished reports whether the group has finished all jobs in the log, and has nothing to write or to report.
// Only a new job gives it work, and neither a new worker nor another group's entry does.
func (q *queueGroup) finished() bool {
	if len(q.levels) != 1 || len(q.pending.ops) > 0 || q.permits != nil || q.lacksLevels() {
		return false
	}
	w := q.levels[0].window
	return w.Sparse && w.Oldest() >= int64(q.partition.Replica.LogEndOffset())
}

// trim settles records that are no longer in the log, and counts them as removed. Their priorities
// are no longer known, and every priority level covers the same offsets. So trim does not add up
// the levels' counts, but uses the count of the level that lags the most.
func (q *queueGroup) trim() {
	if q.partition.awaitsView {
		return // Start trims later
	}
	start := q.partition.Replica.LogStartOffset()
	var unsettled, unexpired, dead int64
	if q.wakeup.skipsDue != 0 && slices.ContainsFunc(q.pending.ops, func(op window.Op) bool { return op.Base < int64(start) }) {
		q.writeSkips() // a restart would report the skipped records as lost jobs
	}
	for _, v := range q.levels {
		if q.shard().Stopping || int64(start) <= v.window.Oldest() || start <= v.trimmed {
			continue
		}
		unsettled = max(unsettled, v.jobsBelow(start))
		unexpired = max(unexpired, v.jobsBelow(q.partition.ExpiredFrom()))
		dead += v.window.RequeueableIn(int64(v.trimmed), int64(start))
		v.trimmed = start
		v.add(window.Op{Kind: window.Settle, Base: v.window.Oldest(), Next: int64(start)})
	}
	if unsettled+dead > 0 {
		q.countRemoved(uint64(unsettled), uint64(unexpired), uint64(dead))
	}
	if q.partition.Transactions != nil {
		q.passFinalGap()
	}
}

// Expire ends the leases and delays that have run out.
func (q *queueGroup) Expire() {
	q.wakeup.stalled, q.drain.polls = false, false
	m := q.shard()
	if !q.started() || q.partition.Retired || m.Stopping {
		return
	}
	if q.partition.refreshSettings(); q.partition.awaitsView {
		q.stall()
		return
	}
	if q.wakeup.skipsDue <= m.Now {
		q.writeSkips()
	}
	q.searching() // ends the search if it has timed out
	q.retryLostAcks()
	late := lagging{queue: q}
	for _, v := range q.levels {
		e := v.window.Expire(m.Now, q.delayTime(), q.attemptsMax(), q.backoff, late.end)
		if e.TimedOut+e.Unclaimed > 0 {
			v.shortenBackoffs(0, v.window.High())
		}
		q.takeover.unclaimed += e.Unclaimed
		q.count(progress.QueueCounts{TimedOut: uint64(e.TimedOut)})
		q.countOutcomes(0, e.TimedOut)
		v.failAllPermanently(e.Exhausted, window.TimedOut)
		v.failAllPermanently(e.Abandoned, window.Abandoned)
		v.returnJobs(e.Returned)
	}
	q.pruneDeparted()
	q.trim()
	q.writeDeadLetters()
	q.enqueue()
	if due := q.nextDue(); due != math.MaxInt64 {
		q.wakeup.due = max(due, m.Now+int64(expiryCheckInterval))
		m.Wheel.Arm(&q.wakeup.timer, q, q.wakeup.due)
	}
}
