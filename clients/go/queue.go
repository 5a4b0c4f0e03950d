package pulsemq

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// queue holds a producer's batches for one partition:
//
//	open ─(full, due)─> ready ─(sent)─> inFlight ─(answered)─> deliverer
//	                      ^                │
//	                      └──(recovered)───┘
//
// Invariants: inFlight, ready and open, in that order, hold the records in the order in which they
// were accepted. Numbered batches come before unnumbered ones, and their sequence numbers have no
// gaps, except after a batch that failed permanently. All of inFlight was sent over conn.
//
// After a retriable failure, the queue recovers. It sends nothing until every in-flight batch has a
// response or its connection has ended. It then resends the failed batches in order, with their
// original sequence numbers. In the meantime, the broker rejects the batches after the failed one
// with OUT_OF_ORDER_SEQUENCE, which preserves ordering.
type queue struct {
	producer  *Producer
	topic     *producerTopic
	partition uint32

	mu         sync.Mutex
	id         [16]byte // of the topic that the numbers belong to
	open       *batch
	ready      []*batch
	inFlight   []*batch
	conn       *conn.Conn
	recovering bool
	renumber   bool // renumber the batches after recovery
	// With renumber: fail the batches that may have been stored, since there is no way to find out.
	uncertain bool
	suspended bool // until the topic has been looked up again
	wait      waitState
	failures  int
	notBefore time.Time
	epoch     int32 // the leader epoch at the last attempt with no batch in flight
	lastErr   error // why the queue cannot send; nil if it can

	identity *identity
	sequence int32 // of the next record to be numbered

	linger lingerState
	taskState
}

// recordBytesExtraMax is an upper bound on a record's size excluding its key, value and headers.
const recordBytesExtraMax = 40

// append adds a message. It reports whether the scheduler must be woken and whether the producer
// still accepts messages.
func (q *queue) append(r *proto.Record, kind batchKind, now time.Time, size int,
	done receiver) (look, taken bool, err error) {
	config := &q.producer.config
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.producer.stopped.Load() {
		return false, false, nil
	}
	b := q.open
	if b != nil && (b.builder.Bytes()+size > q.topic.batchBytes() ||
		b.count() >= config.batchRecords) {
		q.ready = append(q.ready, b)
		q.open, b = nil, nil
	}
	if b == nil {
		b = newBatch(config.compression, now, now.Add(config.deliveryTimeout))
		look = true
	}
	if err := b.builder.Append(r); err != nil {
		if b != q.open {
			b.recycle()
		}
		return false, true, err
	}
	q.open = b
	b.need(kind)
	b.done = append(b.done, done)
	b.times = append(b.times, r.Timestamp)
	b.bytes += int64(size)
	if b.count() >= config.batchRecords || b.builder.Bytes() >= q.topic.batchBytes() {
		b.flush, look = true, true
	}
	return look, true, nil
}

// step fails expired batches and sends those that are ready.
func (q *queue) step(now time.Time) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.expire(now)
	if now.Before(q.notBefore) && q.producer.client.hasNewerLeader(partKey{q.topic.name, q.partition}, q.epoch) {
		q.notBefore = time.Time{}
	}
	q.producer.gate.beginStep(q)
	q.linger.duration = q.producer.linger()
	for q.sendOne(now) {
	}
	q.producer.gate.endStep(q)
	return q.next(now)
}

// expire fails the batches that are past their deadline.
func (q *queue) expire(now time.Time) {
	q.endInFlight(func(b *batch) error {
		if now.Before(b.deadline) {
			return nil
		}
		return q.timeout(b)
	})
	for len(q.ready) > 0 && !now.Before(q.ready[0].deadline) {
		b := q.ready[0]
		q.drop(b)
		q.finish(b, q.timeout(b))
	}
	if b := q.open; b != nil && !now.Before(b.deadline) {
		q.open = nil
		q.finish(b, q.timeout(b))
	}
}

// endInFlight finishes the in-flight batches for which fate returns an error. A batch whose
// response may still arrive keeps its position, which preserves the order of the others and keeps
// its bytes valid. A batch that is only waiting for a retry is removed, because nothing else holds
// it and it may be recycled immediately.
func (q *queue) endInFlight(fate func(*batch) error) {
	kept := q.inFlight[:0]
	for _, b := range q.inFlight {
		var err error
		if !b.over {
			err = fate(b)
		}
		retry := b.retry
		if err != nil {
			b.maybeStored = b.maybeStored || !retry // the last attempt has no response yet
			q.finish(b, err)
		}
		if err == nil || !retry {
			kept = append(kept, b)
		}
	}
	clear(q.inFlight[len(kept):])
	q.inFlight = kept
}

func (q *queue) timeout(b *batch) error {
	return q.unacknowledged(b, fmt.Errorf("%w of %v", ErrDeliveryTimeout,
		q.producer.config.deliveryTimeout))
}

// closed is the result of a message that Close gave up on.
func (q *queue) closed(b *batch) error {
	return q.unacknowledged(b, fmt.Errorf("%w before the message was acknowledged", ErrClosed))
}

// unacknowledged returns the error for an unacknowledged message: why the wait ended, how far the
// message got, and what blocked it.
func (q *queue) unacknowledged(b *batch, end error) error {
	cause := cmp.Or(q.lastErr, b.cause) // the current obstacle comes first
	state := "the message was never sent"
	if b.attempts > 0 {
		state = fmt.Sprintf("the message may have been stored (send attempts: %d)", b.attempts)
	}
	if cause == nil && len(q.inFlight) > 0 {
		cause = errors.New("the broker did not respond")
	}
	if cause == nil {
		return fmt.Errorf("%w: %s", end, state)
	}
	obstacle := unprefixed(cause)
	if b.attempts == 0 && errors.Is(cause, ErrTimedOut) { // its text says that another batch may be stored
		obstacle = "TIMED_OUT: the broker timed out on an earlier request"
	}
	// The cause leads the text. The order of the chain decides which code errors.As finds.
	return conn.Reword(fmt.Sprintf("pulsemq: %s: %s: %s", obstacle, unprefixed(end), state),
		end, cause)
}

// next returns the time at which step next has work to do.
func (q *queue) next(now time.Time) time.Time {
	var at time.Time
	earlier := func(t time.Time) {
		if at.IsZero() || t.Before(at) {
			at = t
		}
	}
	for _, b := range q.inFlight {
		if !b.over {
			earlier(b.deadline)
			break
		}
	}
	if len(q.ready) > 0 {
		earlier(q.ready[0].deadline)
	}
	if b := q.open; b != nil {
		earlier(b.deadline)
		if due := b.opened.Add(q.linger.duration); len(q.ready) == 0 && now.Before(due) {
			earlier(due)
		}
		if old := q.tooOld(b); now.Before(old) {
			earlier(old)
		}
	}
	if now.Before(q.notBefore) && (len(q.inFlight) > 0 || len(q.ready) > 0 || q.open != nil) {
		earlier(q.notBefore)
	}
	return at
}

// tooOld returns the time after which an open batch accepts no more records, even if it cannot be
// sent yet. New records would inherit its deadline.
func (q *queue) tooOld(b *batch) time.Time {
	return b.opened.Add(max(q.producer.config.linger, q.producer.config.deliveryTimeout/16))
}

// sendOne sends the next batch; false when nothing can be sent now.
func (q *queue) sendOne(now time.Time) bool {
	p := q.producer
	if b := q.open; b != nil && !now.Before(q.tooOld(b)) {
		q.ready = append(q.ready, b)
		q.open = nil
	}
	if q.suspended || now.Before(q.notBefore) || q.recovering && !q.recover() {
		return false
	}
	most := p.inFlight()
	if q.failures > 0 || len(q.ready) > 0 && q.ready[0].verdict != nil ||
		len(q.inFlight) > 0 && q.inFlight[0].verdict != nil {
		// Send one batch as a probe. If it is rejected again, sending later ones would be wasted.
		most = 1
	}
	if len(q.inFlight) >= most {
		return false
	}
	b := q.candidate(now)
	if b == nil {
		return false
	}
	if b.wire == nil {
		return q.build(b)
	}
	t := p.client.cluster.Cached(q.topic.name)
	if t == nil || int(q.partition) >= len(t.Partitions) {
		t = q.topic.meta.Load()
	}
	if int(q.partition) >= len(t.Partitions) {
		q.drop(b)
		q.finish(b, partitionError(q.topic.name, q.partition, len(t.Partitions)))
		return true
	}
	if t.ID != q.id {
		// The topic was recreated and knows none of our sequence numbers. Batches in flight to the
		// old topic must return first.
		q.id = t.ID
		q.renew()
		return true
	}
	leader := t.Partitions[q.partition]
	if leader.Leader == 0 {
		q.retryLater(now, ErrPartitionUnavailable.Errorf("topic %q partition %d currently has no leader",
			q.topic.name, q.partition))
		p.client.cluster.RefreshLater(q.topic.name)
		return false
	}
	if len(q.inFlight) == 0 {
		q.epoch = leader.LeaderEpoch
	}
	live := p.links.get(leader.Leader, q)
	if live == nil || len(q.inFlight) > 0 && q.conn != live {
		return false
	}
	if p.config.idempotent && !b.numbered {
		if q.unsettled() {
			return false
		}
		if q.identity == nil {
			if q.identity = p.currentIdentity(q); q.identity == nil {
				return false
			}
			q.sequence = 0
		}
		b.number(q.identity.id, q.identity.epoch, q.sequence)
		q.sequence = proto.SequenceAdd(q.sequence, int32(b.count()))
	}
	q.conn = live
	return q.send(b, live, t.ID, leader.LeaderEpoch, now)
}

// unsettled reports whether an in-flight batch may already be stored. The broker remembers only a
// producer's most recent batches. New batches must not evict this one before its retry gets a
// response, or its offset would be unknown.
func (q *queue) unsettled() bool {
	return slices.ContainsFunc(q.inFlight, func(b *batch) bool { return b.maybeStored && !b.over })
}

// candidate is the batch to be sent next, in ready; nil when none is due.
func (q *queue) candidate(now time.Time) *batch {
	if len(q.ready) > 0 {
		return q.ready[0]
	}
	b := q.open
	if b == nil {
		return nil
	}
	due := b.flush || !now.Before(b.opened.Add(q.linger.duration))
	if !due && (len(q.inFlight) > 0 || !q.producer.gate.admit(q)) {
		return nil
	}
	q.open = nil
	q.ready = append(q.ready, b)
	return b
}

// build encodes a batch without holding the lock, so that senders don't wait for compression.
func (q *queue) build(b *batch) bool {
	b.holds++
	q.mu.Unlock()
	err := b.build()
	q.mu.Lock()
	q.release(b)
	if err != nil && !b.over {
		q.drop(b)
		q.finish(b, err)
	}
	return true
}

func (q *queue) send(b *batch, live *conn.Conn, id [16]byte, epoch int32, now time.Time) bool {
	left := b.deadline.Sub(now)
	request := &conn.Request{
		Message: &proto.ProduceRequest{TopicID: id, Partition: q.partition, LeaderEpoch: epoch,
			Acks: proto.AcksDurable,
			TimeoutMs: uint32(max(min(left, q.producer.client.config.requestTimeout).Milliseconds(),
				1))},
		Bulk:  b.wire,
		Alone: q.producer.outstanding() <= conn.InlineRequestsMax,
	}
	request.Done = func(payload []byte, err error) bool {
		q.onResponse(b, payload, err)
		return false
	}
	b.attempts++
	b.holds++
	b.sentTo = id
	if err := live.Start(request); err != nil {
		b.attempts--
		q.release(b)
		if errors.Is(err, ErrFrameTooLarge) || errors.Is(err, ErrUnknownCommand) ||
			errors.Is(err, ErrUnsupportedVersion) {
			q.drop(b)
			q.finish(b, err)
			return true
		}
		q.retryLater(now, err)
		return false
	}
	q.drop(b)
	q.inFlight = append(q.inFlight, b)
	return true
}

// drop takes a batch out of ready, where it is first.
func (q *queue) drop(b *batch) {
	if len(q.ready) > 0 && q.ready[0] == b {
		q.ready = slices.Delete(q.ready, 0, 1)
	}
}

// release ends a hold.
func (q *queue) release(b *batch) {
	b.holds--
	if b.holds > 0 || !b.over {
		return
	}
	q.producer.buffer.give(b.bytes, 0)
	if b.direct {
		q.producer.deliverDirectly(b)
	}
	if b.given || b.direct {
		b.recycle()
	}
}

// delivered is called by the deliverer after it has delivered a batch's results.
func (q *queue) delivered(b *batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	b.given = true
	if b.holds == 0 {
		b.recycle()
	}
}

// finish sets a batch's result, once. Its bytes count against the buffer for as long as the
// connection is reading them.
func (q *queue) finish(b *batch, err error) {
	if b.over {
		return
	}
	if err != nil && b.maybeStored {
		err = markMaybeStored(err)
	}
	b.over = true
	b.err = err
	b.result.Topic, b.result.Partition = q.topic.name, q.partition
	if b.holds == 0 {
		q.producer.buffer.give(b.bytes, 0)
	}
	if b.direct = err == nil && b.holds == 1 && q.producer.mayDeliverDirectly(b); !b.direct {
		q.producer.deliverer.push(delivery{queue: q, batch: b})
	}
}

// retryLater pauses sending, with a backoff that grows after each failure.
func (q *queue) retryLater(now time.Time, err error) {
	q.failures++
	q.lastErr = err
	q.notBefore = now.Add(retryWait(q.producer.backoff, q.failures, err))
	q.logRetry(err, q.failures)
}

// logRetry logs an error that keeps the queue from sending, if it persists.
func (q *queue) logRetry(err error, failures int) {
	p := q.producer
	p.client.waits.retrying(&q.wait, activity{verb: "producing", topic: q.topic.name}, err, p.backoff.AtMax(failures))
}

// failEach fails every batch with the error that fate returns for it.
func (q *queue) failEach(fate func(*batch) error) {
	q.endInFlight(fate)
	for i, b := range q.ready {
		q.finish(b, fate(b))
		q.ready[i] = nil
	}
	q.ready = q.ready[:0]
	if q.open != nil {
		q.finish(q.open, fate(q.open))
		q.open = nil
	}
}
