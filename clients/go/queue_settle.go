package pulsemq

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

const (
	// settleRangesMax limits the ranges in one SETTLE, and settleReasonBytesMax the length of a
	// reason.
	settleRangesMax      = 1024
	settleReasonBytesMax = 1024

	// settleSoonDelay is how long an ack stays unsent if its loop neither continues nor waits for it.
	settleSoonDelay = 20 * time.Millisecond
)

// settler sends the outcomes for one partition. One SETTLE is in flight at a time, and carries the
// outcomes queued since the previous one. The broker may hold a deferrable request, so one that is urgent doesn't
// wait for it. The consumer's lock guards all fields.
type settler struct {
	leasing   *leasing
	partition proto.TopicPartition
	waiting   []*QueueOutcome
	urgent    bool // the waiting outcomes are not all deferrable
	sent      []*QueueOutcome
	deferred  []*QueueOutcome // like sent, for a deferrable request
	failures  int

	soon        *time.Timer // sends the acks of settleSoon; nil until it is needed
	declineSent time.Time   // when the last decline was sent
}

// settle queues an outcome, and sends it if it can.
func (l *leasing) settle(tp proto.TopicPartition, s *QueueOutcome) {
	if t := l.enqueue(tp, s); t != nil {
		t.send()
	}
}

// settleSoon queues the ack of a loop's job. It is sent as deferrable when the loop continues, or as urgent if the
// application waits for it first.
func (l *leasing) settleSoon(tp proto.TopicPartition, s *QueueOutcome) {
	switch t := l.enqueue(tp, s); {
	case t == nil:
	case l.consumer.closed:
		t.send()
	case len(t.sent) > 0 || len(t.deferred) > 0: // the response sends it
	case t.soon != nil:
		t.soon.Reset(settleSoonDelay)
	default:
		t.soon = time.AfterFunc(settleSoonDelay, t.lockAndSend)
	}
}

func (t *settler) lockAndSend() {
	q := t.leasing.consumer
	q.mu.Lock()
	defer q.mu.Unlock()
	t.send()
}

// sendLazyAck sends the job's ack if settleSoon has queued it. The caller must hold the lock.
func (m *QueueMessage) sendLazyAck(urgent bool) {
	if !m.lazyAck || m.final.over {
		return
	}
	if t := m.lease.settlers[m.lease.partitionOf(m)]; t != nil && len(t.waiting) > 0 {
		t.urgent = t.urgent || urgent
		t.send()
	}
}

// hurry keeps the broker from deferring an ack that the application waits for. The caller must hold the lock.
func (s *QueueOutcome) hurry() {
	if s.message != nil {
		s.message.sendLazyAck(true)
	}
}

// enqueue queues an outcome and returns its settler, or nil if this subscription won't send it.
func (l *leasing) enqueue(tp proto.TopicPartition, s *QueueOutcome) *settler {
	if s.message != nil && s.message.adrift {
		l.consumer.setAdrift(tp, s)
		return nil
	}
	if l.ended {
		s.finish(ErrLeaseLost.Errorf("the subscription that leased the job has ended"))
		return nil
	}
	t := l.settlers[tp]
	if t == nil {
		t = &settler{leasing: l, partition: tp}
		l.settlers[tp] = t
	}
	if m := s.message; m != nil {
		switch {
		case s.outcome == proto.SettlementExtend:
			m.extended = true
		case m.extended: // search only if needed: the list may be long
			t.outdo(s)
		}
	}
	t.waiting, t.urgent = append(t.waiting, s), t.urgent || !s.deferrable()
	return t
}

// deferrable reports whether the outcome is an ack that nobody waits for.
func (s *QueueOutcome) deferrable() bool {
	return s.message != nil && s.message.lazyAck && s.outcome == proto.SettlementAck
}

// inFlight returns the list for the outcomes of a request.
func (t *settler) inFlight(request *proto.SettleRequest) *[]*QueueOutcome {
	if request.Deferrable {
		return &t.deferred
	}
	return &t.sent
}

// unconfirmed returns all queued and in-flight outcomes.
func (t *settler) unconfirmed() []*QueueOutcome { return slices.Concat(t.deferred, t.sent, t.waiting) }

// outdo removes a message's queued extensions, now that it has an outcome. Credit that waited for one of
// them waits for that outcome instead.
func (t *settler) outdo(outcome *QueueOutcome) {
	t.waiting = slices.DeleteFunc(t.waiting, func(s *QueueOutcome) bool {
		if s.message != outcome.message {
			return false
		}
		if s.resumedBy != nil {
			outcome.holdCredit(s.resumedBy)
		}
		s.finish(nil)
		return true
	})
}

// send sends the queued outcomes as ranges, unless a request is in flight.
func (t *settler) send() {
	l := t.leasing
	deferrable := !t.urgent && !l.consumer.closed
	if len(t.sent) > 0 || deferrable && len(t.deferred) > 0 || len(t.waiting) == 0 || l.ended {
		return
	}
	slices.SortStableFunc(t.waiting, func(a, b *QueueOutcome) int {
		switch {
		case a.alone == b.alone:
			return cmp.Compare(a.base, b.base)
		case a.alone:
			return -1
		}
		return 1
	})
	most := settleRangesMax
	if t.waiting[0].alone {
		most = 1
	}
	m := &proto.SettleRequest{Group: l.consumer.group, MemberID: l.member, TopicID: t.partition.TopicID,
		Partition: t.partition.Partition, Deferrable: deferrable}
	sent, n := t.inFlight(m), 0
	// A message may appear in only one range per request, but it can be extended twice, or extended
	// after another outcome.
	var again []*QueueOutcome
	for ; n < len(t.waiting); n++ {
		s := t.waiting[n]
		last := len(m.Ranges) - 1
		if last >= 0 && s.base < m.Ranges[last].NextOffset {
			again = append(again, s)
			continue
		}
		if last >= 0 && s.follows(&m.Ranges[last]) && s.sharesResult((*sent)[len(*sent)-1]) {
			m.Ranges[last].NextOffset = s.next
		} else if last+1 == most {
			break
		} else {
			m.Ranges = append(m.Ranges, proto.SettledRange{BaseOffset: s.base, NextOffset: s.next,
				Attempt: s.attempt, Outcome: s.outcome, DelayMs: s.delay, Reason: s.reason, FencingToken: s.token()})
		}
		if s.outcome == proto.SettlementDecline {
			t.declineSent = time.Now()
		}
		*sent = append(*sent, s)
	}
	t.waiting = append(again, t.waiting[n:]...)
	t.urgent = t.urgent && len(t.waiting) > 0
	request := &conn.Request{Message: m, Keep: true, Alone: len(l.consumer.ready) == 0 && len(l.held) <= 1}
	request.Done = func(payload []byte, err error) bool {
		t.onResponse(m, payload, err)
		return false
	}
	if err := l.conn.Start(request); err != nil && !l.disconnected() {
		t.fail(err)
	}
}

// disconnected reports whether the connection has closed. The subscription then ends, which carries the outcomes in
// flight over to the next connection. Failing them first would make finished jobs run again.
func (l *leasing) disconnected() bool { return l.conn.Err() != nil }

// follows reports whether the outcome can be merged into range r.
func (s *QueueOutcome) follows(r *proto.SettledRange) bool {
	return s.base == r.NextOffset && s.attempt == r.Attempt && s.outcome == r.Outcome &&
		s.delay == r.DelayMs && s.reason == r.Reason && s.token() == r.FencingToken
}

// sharesResult reports whether one result can stand for two outcomes. After a reconnect, it can't if another worker
// may have taken just one of the jobs, or if the broker may already have just one of the outcomes.
func (s *QueueOutcome) sharesResult(other *QueueOutcome) bool {
	return !s.resumes && !other.resumes && (s.again == nil) == (other.again == nil)
}

// token returns the fencing token of the outcome's message, or 0 if it has none.
func (s *QueueOutcome) token() uint64 {
	if s.message == nil {
		return 0
	}
	return s.message.token
}

// onResponse handles a SETTLE response and reports each outcome's result.
func (t *settler) onResponse(request *proto.SettleRequest, payload []byte, err error) {
	apart := len(request.Ranges) > 1 &&
		(errors.Is(err, ErrInvalidTimeout) || errors.Is(err, ErrInvalidRequest))
	var response proto.SettleResponse
	if err == nil {
		err = response.Decode(payload)
	}
	if err == nil && len(response.Ranges) != len(request.Ranges) {
		err = ErrInternal.Errorf("the broker returned %d results for %d ranges", len(response.Ranges),
			len(request.Ranges))
	}
	l := t.leasing
	q := l.consumer
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil && l.disconnected() {
		return
	}
	sent := *t.inFlight(request)
	*t.inFlight(request) = nil
	switch {
	case err == nil:
		t.failures = 0
		i := 0 // both lists are sorted by offset
		for _, s := range sent {
			for s.base >= request.Ranges[i].NextOffset {
				i++
			}
			if s.outcome == proto.SettlementDecline {
				q.sharing.confirmed(l.node, time.Since(t.declineSent))
			}
			s.finish(response.Ranges[i].Error.Err())
			if response.Ranges[i].Dead > 0 && s.message != nil {
				q.deadInPlace(s.message)
			}
		}
	case errors.Is(err, ErrOverloaded): // nothing was done
		t.failures++
		t.waiting, t.urgent = append(sent, t.waiting...), true
		time.AfterFunc(groupRetry.After(t.failures), t.lockAndSend)
		return
	case (errors.Is(err, ErrNotLeader) || errors.Is(err, ErrShuttingDown)) && !l.retired &&
		(q.mayResend() || l.leaderMoved(t.partition, err)):
		l.leaderChanged(t.partition, sent, err)
	case apart: // one outcome caused the rejection; only that one should fail
		for _, s := range sent {
			s.alone = true
		}
		t.waiting, t.urgent = append(sent, t.waiting...), true
	default:
		for _, s := range sent {
			s.finish(err)
		}
	}
	t.send()
	l.idle()
}

// fail fails all queued and in-flight outcomes.
func (t *settler) fail(err error) {
	all := t.unconfirmed()
	t.deferred, t.sent, t.waiting = nil, nil, nil
	for _, s := range all {
		s.finish(err)
	}
}

// ErrNoDeadLetterTopic means that a job failed permanently and its group has no dead-letter topic.
// The job stays in the topic but is no longer delivered to the group. [Admin.DescribeQueue] reports
// its offset.
var ErrNoDeadLetterTopic = errors.New("pulsemq: the job failed permanently, and no dead-letter topic is configured (dead.letter.topic)")

// deadInPlace reports to the application that a message has failed permanently, and logs a warning
// once per topic. The caller must hold the lock.
func (q *QueueConsumer) deadInPlace(m *QueueMessage) {
	q.report(m, ErrNoDeadLetterTopic)
	if q.warned[m.Topic] {
		return
	}
	if q.warned == nil {
		q.warned = map[string]bool{}
	}
	q.warned[m.Topic] = true
	q.client.config.warn("jobs failed permanently, and no dead-letter topic is configured; set dead.letter.topic",
		"group", q.group, "topic", m.Topic, "partition", m.Partition, "offset", m.Offset)
}
