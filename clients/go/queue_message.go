package pulsemq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// QueueMessage is a job that is leased to this worker. No other worker in the group receives it
// until it is settled (acked, nacked, rejected or released) or the lease expires. Its methods are
// safe for concurrent use.
type QueueMessage struct {
	Record

	// Attempt is the number of this delivery attempt, starting at 1.
	Attempt int

	// Last is true on the final attempt. If this attempt fails, the job is dead-lettered.
	Last bool

	// AckTimeout is how long the broker leased the job for, before any extension.
	AckTimeout time.Duration

	consumer  *QueueConsumer
	lease     *leasing
	extendAt  time.Time // when its lease is extended next
	until     time.Time // when its lease is over, unless it is extended
	token     uint64    // the fencing token; 0 until it has a receipt
	arrived   time.Time
	begun     time.Time    // when it was handed out; zero while prefetched
	awaitedAt *leasing     // its subscription when its handler returned with sends pending; nil if that hasn't happened
	tx        *Tx          // the open transaction that acknowledges it, or nil
	unsent    error        // why a Nack, Snooze or transaction failed; prevents the automatic ack
	final     QueueOutcome // that outcome
	lost      error        // why the lease is over; nil while it is not
	ended     func(error)  // cancels its handler's context; nil unless Handle runs the job

	// The flags are adjacent to keep the struct within 512 bytes, above which garbage collection costs more.
	extended  bool // an extension has been queued
	abandoned bool // its lease is no longer extended
	handedOff bool // its lease is only watched; extendAt is the time of the next check
	lastLease bool // it was past the handle timeout when its connection ended
	adrift    bool // its connection ended; see the consumer's adrift
	settled   bool // an outcome was given
	inLoop    bool // a Messages loop has delivered it
	lazyAck   bool // nobody waits for its ack
	declined  bool // it was nacked, rejected or released, so that transaction must abort
	sealed    bool // that transaction has begun to commit
	holding   bool // a transaction holds or has acked it, so lease renewals are expected to fail
	passed    bool // its loop or handler moved on while the transaction was open
	// Whichever comes first clears this: the handler's return, or the handle timeout. It is accessed atomically,
	// but an atomic.Bool would make go vet reject programs that copy a message.
	inHandler int32
}

// ErrSettled means that the job was already settled with a different outcome.
var ErrSettled = errors.New("pulsemq: the message was already settled with a different outcome")

// ErrMaybeSettled accompanies [ErrLeaseLost] if an outcome had to be resent. The broker may have stored the first attempt, in
// which case the job is not redelivered.
var ErrMaybeSettled = errors.New("the outcome was resent, and the first attempt may have been stored")

// Ack marks the job as done. Like all outcomes, acks are batched and sent in the background. Call
// Wait on the result to block until the ack is durable.
func (m *QueueMessage) Ack() *QueueOutcome { return m.settle(proto.SettlementAck, 0, "") }

// Nack fails this attempt and schedules a retry after delay. A delay of 0 uses the queue's
// queue.backoff.ms. After the final attempt, the job is dead-lettered with the given reason.
//
// If delay is negative or more than 7 days, the job is not settled, and Wait and [QueueOnError]
// report [ErrInvalidTimeout]. Unless you then settle the job another way, Handle and Messages nack
// it with the queue's backoff instead of acking it.
func (m *QueueMessage) Nack(delay time.Duration, reason string) *QueueOutcome {
	return m.decline(proto.SettlementNack, delay, reason)
}

// Reject dead-letters the job immediately, even if it has attempts left.
func (m *QueueMessage) Reject(reason string) *QueueOutcome {
	return m.decline(proto.SettlementReject, 0, reason)
}

// Release returns the job to the queue without counting the attempt.
func (m *QueueMessage) Release() *QueueOutcome { return m.decline(proto.SettlementRelease, 0, "") }

// Snooze returns the job to the queue and delays it by d, without counting the attempt. Use it when
// a job cannot run yet.
//
// d must be positive and at most 7 days. Otherwise Snooze fails as [QueueMessage.Nack] does.
func (m *QueueMessage) Snooze(d time.Duration) *QueueOutcome {
	if d == 0 {
		d = -1 // invalid, so that it is not taken for a plain release
	}
	return m.decline(proto.SettlementRelease, d, "")
}

// Extend renews the lease for d, or for its previous duration if d is 0. The consumer renews leases
// automatically, so you need Extend only to get a lease longer than [QueueAckTimeout].
//
// A nonzero d must be between 100 ms and 24 hours. Otherwise the lease is unchanged, and Wait and
// [QueueOnError] report [ErrInvalidTimeout].
func (m *QueueMessage) Extend(d time.Duration) *QueueOutcome {
	return m.settle(proto.SettlementExtend, d, "")
}

// Abandon stops renewing the lease and lets it expire now, so that the attempt fails by a timeout.
// You can still settle the job until the broker leases it again.
func (m *QueueMessage) Abandon() {
	m.Extend(leaseTimeoutMin)
	m.consumer.mu.Lock()
	defer m.consumer.mu.Unlock()
	m.abandoned, m.extendAt = true, m.until
}

// Lost returns the reason that this worker lost the job's lease, or nil if it has not lost it.
func (m *QueueMessage) Lost() error {
	m.consumer.mu.Lock()
	defer m.consumer.mu.Unlock()
	return m.lost
}

// decline settles a job that is not done, which aborts a transaction that has acked it. It is too late if that
// transaction is committing. That is logged, because few callers wait for an outcome's result.
func (m *QueueMessage) decline(outcome proto.Settlement, delay time.Duration, reason string) *QueueOutcome {
	q := m.consumer
	q.mu.Lock()
	m.declineInTransaction()
	committing := m.sealed
	q.mu.Unlock()
	result := m.settle(outcome, delay, reason)
	if committing {
		q.client.config.warn("the job will not be retried or rejected, because its transaction is already committing",
			"outcome", outcome.String(), "topic", m.Topic, "partition", m.Partition, "offset", m.Offset)
	}
	return result
}

// settle queues an outcome to be sent.
func (m *QueueMessage) settle(outcome proto.Settlement, delay time.Duration,
	reason string) *QueueOutcome {
	q := m.consumer
	q.mu.Lock()
	defer q.mu.Unlock()
	if err := delayFault(outcome, delay); err != nil && !m.settled {
		if outcome != proto.SettlementExtend {
			m.unsent = err
		}
		q.report(m, err)
		return &QueueOutcome{consumer: q, over: true, err: err}
	}
	s := &m.final
	if outcome == proto.SettlementExtend {
		s = new(QueueOutcome)
	}
	switch {
	case m.tx != nil && !m.declined && outcome != proto.SettlementExtend:
		return &QueueOutcome{consumer: q, over: true, err: errJobInTransaction}
	case m.settled && outcome == m.final.outcome:
		return &m.final
	case m.settled:
		return &QueueOutcome{consumer: q, over: true,
			err: fmt.Errorf("%w: %v", ErrSettled, m.final.outcome)}
	}
	*s = m.newOutcome(outcome)
	s.delay, s.reason = millis(delay), cut(reason, settleReasonBytesMax)
	if m.settled = outcome != proto.SettlementExtend; !m.settled {
		m.until = time.Now().Add(cmp.Or(delay, m.AckTimeout))
	}
	if tracer := q.client.config.tracer; tracer != nil && m.settled {
		s.traced = tracer.Settle(q.group, &m.Record, outcome.String())
	}
	switch {
	case m.lost != nil:
		s.finish(m.lost)
	case m.inLoop && outcome == proto.SettlementAck:
		m.lazyAck = true
		m.lease.settleSoon(m.lease.partitionOf(m), s)
	default:
		m.lease.settle(m.lease.partitionOf(m), s)
	}
	if m.settled { // after the outcome, so a released job is leased before newer ones
		if m.awaitedAt == nil {
			q.pace.handled(m, time.Now())
		}
		m.lease.drop(m)
	}
	return s
}

// The broker's limits. One outcome outside them would make it reject the other outcomes in the same
// request too.
const (
	nackDelayMax    = proto.NackDelayMsMax * time.Millisecond
	leaseTimeoutMin = proto.LeaseTimeoutMsMin * time.Millisecond
	leaseTimeoutMax = proto.LeaseTimeoutMsMax * time.Millisecond
)

// delayFault returns an error if d is not a valid duration for the outcome.
func delayFault(outcome proto.Settlement, d time.Duration) error {
	switch {
	case outcome == proto.SettlementNack && (d < 0 || d > nackDelayMax):
		return ErrInvalidTimeout.Errorf("the Nack delay is %v; it must be between 0 and %v", d,
			nackDelayMax)
	case outcome == proto.SettlementRelease && (d < 0 || d > nackDelayMax):
		return ErrInvalidTimeout.Errorf("the Snooze duration must be positive and at most %v",
			nackDelayMax)
	case outcome == proto.SettlementExtend && d != 0 &&
		(d < leaseTimeoutMin || d > leaseTimeoutMax):
		return ErrInvalidTimeout.Errorf("the Extend duration is %v; it must be between %v and %v, or 0 to renew the lease for its previous duration",
			d, leaseTimeoutMin, leaseTimeoutMax)
	}
	return nil
}

// millis converts d to whole milliseconds. A nonzero delay never becomes zero.
func millis(d time.Duration) uint32 {
	return uint32(min(max((d+time.Millisecond-1)/time.Millisecond, 0), 1<<32-1))
}

// cut truncates text to the given number of bytes without splitting a character.
func cut(text string, bytes int) string {
	if len(text) <= bytes {
		return text
	}
	for bytes > 0 && text[bytes]&0xc0 == 0x80 {
		bytes--
	}
	return text[:bytes]
}

// lose marks a message's lease as lost, and reports that if the message was handed out. The caller
// must hold the consumer's lock.
func (m *QueueMessage) lose(err error) {
	if m.lost != nil || m.holding {
		return
	}
	m.lost = err
	if m.ended != nil {
		m.ended(err)
	}
	if !m.begun.IsZero() {
		m.consumer.noteLost(m)
		m.consumer.report(m, err)
	}
}

// QueueOutcome tracks an ack, nack or other outcome that is being sent to the broker.
type QueueOutcome struct {
	consumer *QueueConsumer
	message  *QueueMessage // nil for records that were never handed out
	base     int64
	next     int64
	attempt  uint32
	outcome  proto.Settlement
	delay    uint32 // milliseconds
	reason   string
	alone    bool // resend on its own, after a combined request was rejected
	// An extension sent over a different connection from the one that leased the message.
	resumes bool
	// The subscription whose credit waits for this outcome, or nil. The message may have moved on to another.
	resumedBy *leasing
	again     error       // why it is resent; it may have reached the broker already
	traced    func(error) // nil without a Tracer
	over      bool
	err       error
	done      signal // fires when over is set
}

func (m *QueueMessage) newOutcome(outcome proto.Settlement) QueueOutcome {
	return QueueOutcome{consumer: m.consumer, message: m, base: m.Offset, next: m.Offset + 1,
		attempt: uint32(m.Attempt), outcome: outcome}
}

// Wait blocks until the outcome is durable on the broker. [ErrLeaseLost] means that the lease had
// already ended, so the job has been or will be redelivered, unless the error also matches [ErrMaybeSettled]. After any
// other error, the outcome may or may not have reached the broker.
func (s *QueueOutcome) Wait(ctx context.Context) error {
	s.consumer.mu.Lock()
	defer s.consumer.mu.Unlock()
	s.hurry()
	if !s.done.waitWhile(ctx, &s.consumer.mu, func() bool { return !s.over }) {
		return ctx.Err()
	}
	return s.err
}

// finish reports the outcome's result. The caller must hold the consumer's lock.
func (s *QueueOutcome) finish(err error) {
	if s.over {
		return
	}
	if s.again != nil && errors.Is(err, ErrLeaseLost) {
		err = fmt.Errorf("%w; %w (%v)", err, ErrMaybeSettled, s.again)
	}
	s.over, s.err = true, err
	if s.traced != nil {
		s.traced(err)
	}
	s.done.fire()
	m, q := s.message, s.consumer
	if m == nil {
		return
	}
	l := s.stopHoldingCredit()
	switch {
	case s.resumes:
		l.resumed(m, err)
	case q.config.atMostOnce && s == &m.final && m.begun.IsZero() &&
		s.outcome == proto.SettlementAck:
		q.ackedAhead(m, err)
	case err != nil:
		m.lose(err)
	}
	if l != nil {
		l.change()
		q.grantWithheld()
	}
}
