package pulsemq

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// corruptRetriesMax is the number of times a batch is resent after being corrupted in transit.
const corruptRetriesMax = 3

// onResponse handles the response to an in-flight batch. It runs on the connection's reader
// goroutine.
func (q *queue) onResponse(b *batch, payload []byte, err error) {
	var response proto.ProduceResponse
	if err == nil {
		err = response.Decode(payload)
	}
	q.mu.Lock()
	b.cause = err
	switch {
	case err == nil:
		q.stored(b, &response)
	case b.over:
		q.remove(b)
		q.afterLoss(err)
	default:
		q.onRejected(b, err)
	}
	q.release(b)
	empty := len(q.inFlight) == 0 && len(q.ready) == 0 && q.open == nil
	q.mu.Unlock()
	if empty && err == nil {
		q.producer.scheduler.stepNow(q) // it only frees its place and its timer, which costs less than a wakeup
		return
	}
	q.producer.look(q)
}

// stored completes a batch that the broker has stored.
func (q *queue) stored(b *batch, r *proto.ProduceResponse) {
	q.remove(b)
	q.failures, q.lastErr = 0, nil
	q.producer.client.waits.resumed(&q.wait)
	if b.over {
		return // the batch already failed, and the deliverer has its result
	}
	b.result = Result{Offset: r.BaseOffset, Durability: r.Durability, Duplicate: r.Duplicate}
	if r.Dropped != nil {
		b.dropped = r.Dropped.Duplicates
	}
	if r.AppendTimeMs >= 0 {
		b.result.Timestamp, b.appendTime = time.UnixMilli(r.AppendTimeMs), true
	}
	q.finish(b, nil)
}

// remove takes a batch out of inFlight.
func (q *queue) remove(b *batch) {
	if i := slices.Index(q.inFlight, b); i >= 0 {
		q.inFlight = slices.Delete(q.inFlight, i, i+1)
	}
}

// first reports whether no batch in flight is before b.
func (q *queue) first(b *batch) bool { return len(q.inFlight) > 0 && q.inFlight[0] == b }

// afterLoss handles the rejection of a batch that has already failed. Its callbacks are not called
// again, but the later batches must still make progress.
func (q *queue) afterLoss(err error) {
	if !errors.Is(err, ErrDuplicateSequence) {
		q.recovering = true
		q.lastErr = err
		q.learn(err)
	}
}

// onRejected decides what happens to a rejected batch and to the batches after it.
func (q *queue) onRejected(b *batch, err error) {
	code, known := proto.CodeOf(err)
	if !known {
		q.again(b, err, true) // the connection ended
		return
	}
	switch code {
	case ErrOutOfOrderSequence, ErrUnknownProducer:
		q.outOfStep(b, code, err)
	case ErrDuplicateSequence:
		q.stored(b, &proto.ProduceResponse{BaseOffset: OffsetUnknown, AppendTimeMs: -1,
			Durability: DurabilityNone, Duplicate: true})
	case ErrBatchTooLarge:
		q.tooLarge(b, err)
	case ErrInvalidTimestamp, ErrInvalidRequest:
		q.sift(b, code, err)
	case ErrUnknownTopic:
		// The topic was deleted, or recreated with a new ID. The metadata will show which.
		q.again(b, err, false)
		if b.sentTo == q.id { // otherwise the recreated topic is already known
			q.suspended = true
			q.producer.checkTopic(q.topic, q.id)
		}
	case ErrCorruptBatch:
		if b.attempts <= corruptRetriesMax {
			q.again(b, err, false)
			return
		}
		q.giveUp(b, err)
	case ErrInvalidProducerEpoch:
		q.giveUp(b, err)
		q.renew()
	default:
		if code.Retriable() && !q.failsFast(b, err) {
			q.again(b, err, !nothingDone(code))
			q.learn(err)
			return
		}
		q.giveUp(b, err)
	}
}

// failsFast reports whether a batch was rejected by a full queue, and must not wait for room.
func (q *queue) failsFast(b *batch, err error) bool {
	rejection, ok := errors.AsType[*proto.Error](err)
	return ok && rejection.Code == ErrStorageFull && rejection.Limit > 0 && !b.maybeStored &&
		!q.producer.config.queueFullBlock
}

// nothingDone reports whether an error code guarantees that the broker stored nothing.
func nothingDone(code proto.Code) bool {
	switch code {
	case ErrOverloaded, ErrNotLeader, ErrFencedLeaderEpoch, ErrUnknownLeaderEpoch, ErrStorageFull:
		return true
	}
	return false
}

// again marks a batch for retry and keeps its position in the queue.
func (q *queue) again(b *batch, err error, maybeStored bool) {
	b.retry = true
	b.maybeStored = b.maybeStored || maybeStored
	if !q.recovering || q.first(b) {
		q.lastErr = err
	}
	if !q.recovering {
		q.recovering = true
		q.retryLater(time.Now(), err)
	}
}

// giveUp fails a batch that the broker will never accept. Its sequence numbers are never reused, so
// later batches are rejected because of the gap and then renumbered. See outOfStep.
func (q *queue) giveUp(b *batch, err error) {
	q.remove(b)
	q.finish(b, fmt.Errorf("pulsemq: topic %q partition %d: %w", q.topic.name, q.partition, err))
}

// outOfStep handles a batch whose sequence number is not the one that the broker expects.
//
// After a failed batch, this rejection preserves ordering, and the batch is simply resent. If no
// earlier batch is in flight, the predecessor is missing: the client gave up on it, or the broker
// lost it on a topic whose durability allows that.
//
// OUT_OF_ORDER_SEQUENCE guarantees that neither this batch nor any later one is stored, since each
// needs its predecessor. They can all be renumbered from 0, under a producer ID that this partition
// has not used yet, without creating duplicates.
//
// UNKNOWN_PRODUCER gives no such guarantee: the broker has forgotten the producer, and with it
// whether an earlier attempt was stored. A batch whose attempts were all rejected is renumbered. A
// batch with an unanswered attempt fails with this error, and the application decides what to do.
func (q *queue) outOfStep(b *batch, code proto.Code, err error) {
	if !q.first(b) {
		q.again(b, err, false)
		return
	}
	if b.outOfStep { // a new producer ID didn't help
		q.retryLater(time.Now(), err)
	}
	b.outOfStep = true
	q.renew()
	if code == ErrUnknownProducer {
		q.uncertain = true
	} else {
		b.maybeStored = false
	}
	b.retry = true
	q.lastErr = err
}

// renew switches to a new producer ID for the batches that have not been stored.
func (q *queue) renew() {
	q.renumber = true
	q.recovering = true
	q.producer.dropIdentity(q.identity)
	q.identity = nil
}

// tooLarge splits a multi-record batch in half. The topic's size limit is lower than the producer's
// configured batch size.
func (q *queue) tooLarge(b *batch, err error) {
	var rejection *proto.Error
	if b.count() == 1 || !errors.As(err, &rejection) {
		q.giveUp(b, err)
		return
	}
	if rejection.Limit > 0 {
		q.topic.limit(int(rejection.Limit))
	}
	q.replace(b, err, b.count()/2, b.count())
}

// replace splits a batch, queues the pieces for retry in its position, and returns them. It returns
// no pieces if the batch had to be failed.
func (q *queue) replace(b *batch, err error, ends ...int) []*batch {
	pieces, splitErr := b.split(q.producer.config.compression, ends...)
	if splitErr != nil {
		q.giveUp(b, err)
		return nil
	}
	at := slices.Index(q.inFlight, b)
	q.inFlight = slices.Replace(q.inFlight, at, at+1, pieces...)
	for _, piece := range pieces {
		piece.retry = true
	}
	q.recovering = true
	// The pieces now own its callbacks and bytes. Mark it as finished without reporting a result.
	b.over, b.given, b.bytes = true, true, 0
	return pieces
}

// learn updates the leader from the error's hint, or requests a metadata refresh.
func (q *queue) learn(err error) {
	if q.producer.client.reroute(partKey{q.topic.name, q.partition}, q.topic.meta.Load().ID, err) {
		q.notBefore = time.Time{} // the new leader is known, so no backoff is needed
	}
}

// recover moves failed batches back to the front of the queue once no response is outstanding. It
// returns false until then.
func (q *queue) recover() bool {
	if slices.ContainsFunc(q.inFlight, func(b *batch) bool { return !b.retry }) {
		return false
	}
	var front []*batch
	for _, b := range append(q.inFlight, q.ready...) {
		b.retry = false
		if q.uncertain && b.maybeStored && b.numbered {
			q.finish(b,
				fmt.Errorf("pulsemq: topic %q partition %d: the broker can no longer determine whether the message was stored: %w",
					q.topic.name, q.partition, q.lastErr))
			continue
		}
		if q.renumber {
			b.numbered = false
		}
		front = append(front, b)
	}
	clear(q.inFlight)
	q.inFlight = q.inFlight[:0]
	q.ready = front
	q.recovering, q.renumber, q.uncertain = false, false, false
	return true
}
