package pulsemq

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// When a connection ends, the broker reclaims the messages leased over it and offers them to any
// worker. A message that has not been leased again still belongs to this consumer. On the next
// connection, the consumer first resends the outcomes that were lost, and an extension for each
// message that is in progress or prefetched. It grants credit only once the broker has responded, so that
// none of them is redelivered. The same applies to a single partition whose leader changes.

// noteReceived records the end of a delivery. A new leader doesn't wait for jobs that reached no worker. The caller
// must hold the lock.
func (q *QueueConsumer) noteReceived(tp proto.TopicPartition, end int64) {
	if q.receivedEnd == nil {
		q.receivedEnd = map[proto.TopicPartition]int64{}
	}
	q.receivedEnd[tp] = max(q.receivedEnd[tp], end)
}

// part saves the state of a subscription whose connection has ended, to be resumed later. The
// caller must hold the lock.
func (l *leasing) part(err error) {
	l.setHeldAdrift(func(*QueueMessage) bool { return true })
	for _, t := range l.settlers {
		t.setAdrift(append(t.deferred, t.sent...), err)
		t.deferred, t.sent = nil, nil
	}
}

// leaderChanged saves a subscription's state for a partition that its broker no longer leads. sent
// holds the outcomes that were rejected for that reason. The caller must hold the lock.
func (l *leasing) leaderChanged(tp proto.TopicPartition, sent []*QueueOutcome, err error) {
	l.setHeldAdrift(func(m *QueueMessage) bool { return l.partitionOf(m) == tp })
	if t := l.settlers[tp]; t != nil {
		t.setAdrift(sent, err)
	}
	switch p := l.consumer.parts[partKey{l.names[tp], tp.Partition}]; {
	case (l.consumer.closed || p == nil) && l.leaderMoved(tp, err):
		l.consumer.follow(tp)
	case l.consumer.closed: // the same broker would reject them again
		l.consumer.followAfter(followInterval, tp)
	case p == nil || p.subscription == nil: // the next subscription resumes them
	case p.subscription == &l.subscription:
		l.unlease(p)
		p.onRejected(err)
	default:
		p.subscription.request.(*leasing).resume(tp)
	}
	l.change()
}

// setHeldAdrift arranges for the next subscription to extend the messages that have no outcome.
func (l *leasing) setHeldAdrift(which func(*QueueMessage) bool) {
	q := l.consumer
	for m := range l.held {
		if !which(m) {
			continue
		}
		delete(l.held, m)
		if m.settled || m.lost != nil {
			continue
		}
		m.adrift = true
		m.lastLease = !m.begun.IsZero() && time.Since(m.begun) >= q.config.handleMax
		s := m.newOutcome(proto.SettlementExtend)
		s.delay, s.resumes = m.resumeDelay(), true
		q.setAdrift(l.partitionOf(m), &s)
	}
	q.ready = slices.DeleteFunc(q.ready, func(m *QueueMessage) bool { return m.adrift })
}

// setAdrift arranges for the next subscription to send the queued outcomes and those whose request
// failed.
func (t *settler) setAdrift(sent []*QueueOutcome, err error) {
	all := slices.Concat(sent, t.waiting)
	t.waiting = nil
	for i, s := range all {
		s.stopHoldingCredit()
		switch {
		case s.message == nil:
			s.finish(err)
			continue
		case s.outcome == proto.SettlementExtend && !s.resumes:
			s.message = nil // not lost: the next subscription extends it
			s.finish(err)
			continue
		case s.resumes && s.message.settled:
			s.supersede()
			continue // its outcome is among them
		case i < len(sent) && !s.resumes:
			s.again = err
		}
		s.message.adrift = true
		t.leasing.consumer.setAdrift(t.partition, s)
	}
}

// supersede drops an extension that is no longer needed. Close may be waiting for it.
func (s *QueueOutcome) supersede() {
	s.over = true
	s.done.fire()
}

func (q *QueueConsumer) setAdrift(tp proto.TopicPartition, s *QueueOutcome) {
	if q.adrift == nil {
		q.adrift = map[proto.TopicPartition][]*QueueOutcome{}
	}
	q.adrift[tp] = append(q.adrift[tp], s)
}

// resume sends a partition's leftovers from the previous connection. The caller must hold the lock.
func (l *leasing) resume(tp proto.TopicPartition) {
	q := l.consumer
	list := q.adrift[tp]
	delete(q.adrift, tp)
	for _, s := range list {
		m := s.message
		if m.adrift = false; s.resumes && m.settled || s.over {
			s.supersede()
			continue
		}
		m.lease = l
		s.holdCredit(l)
		if s.resumes && m.lastLease { // time has passed since the disconnect, and the job may have been extended
			s.delay = m.resumeDelay()
		}
		l.enqueue(tp, s)
	}
	if t := l.settlers[tp]; t != nil && len(t.waiting) > 0 {
		t.urgent = true
		t.send()
	}
}

// holdCredit makes a subscription's credit wait for an outcome, so that its job is not delivered again.
func (s *QueueOutcome) holdCredit(l *leasing) {
	if s.resumedBy == nil {
		s.resumedBy = l
		l.resuming++
	}
}

// stopHoldingCredit undoes holdCredit, and returns the subscription that was waiting, or nil.
func (s *QueueOutcome) stopHoldingCredit() *leasing {
	l := s.resumedBy
	if l != nil {
		s.resumedBy = nil
		l.resuming--
	}
	return l
}

// formerMemberResumes reports whether the worker is still resuming jobs at this broker under the member ID that it
// had before it rejoined.
func (l *leasing) formerMemberResumes() bool {
	for other := range l.consumer.all {
		if other.retired && other.node == l.node && other.resuming > 0 {
			return true
		}
	}
	return false
}

// resumed handles the broker's response for a resumed message.
func (l *leasing) resumed(m *QueueMessage, err error) {
	q := l.consumer
	switch {
	case m.settled || m.lost != nil:
	case err != nil:
		m.settled = m.begun.IsZero() // the application never saw it
		m.lose(err)
	case m.begun.IsZero() && q.closed:
		l.release(m)
	case m.handedOff || m.lastLease:
		l.held[m] = struct{}{}
	default:
		l.held[m] = struct{}{}
		m.extendAt, m.until = time.Now().Add(q.timeout/2), time.Now().Add(m.AckTimeout)
		if m.begun.IsZero() {
			q.ready = append(q.ready, m)
			q.some.fire()
			q.noteWaitingJobs()
		} else if l.id == 0 { // see follow
			q.wakeExtend()
		}
	}
}

// forgetAdrift fails the leftovers for which no connection came in time, or all of them if all is
// set. The caller must hold the lock.
func (q *QueueConsumer) forgetAdrift(now time.Time, all bool) {
	for tp, list := range q.adrift {
		var left []*QueueOutcome
		for _, s := range list {
			switch m := s.message; {
			case !all && now.Before(m.until):
				left = append(left, s)
			case s.resumes && !m.settled:
				s.supersede()
				m.settled = m.begun.IsZero()
				m.lose(ErrLeaseLost.Errorf("the connection was lost, and the client could not reconnect in time"))
			case s.resumes:
				s.supersede()
			default:
				s.finish(ErrLeaseLost.Errorf("the connection was lost, and the client could not reconnect in time"))
			}
		}
		if q.adrift[tp] = left; len(left) == 0 {
			delete(q.adrift, tp)
		}
	}
}
