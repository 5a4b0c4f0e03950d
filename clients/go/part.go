package pulsemq

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/proto"
)

// turnsAheadMax is the number of consecutive times that a partition with older records may go ahead
// of partitions that have waited longer. Together, these polls return about one fetch at most, so a
// lagging partition cannot starve the others.
const turnsAheadMax = 4

// refetchesMax is the number of times data with a bad checksum is refetched before the error is
// reported.
const refetchesMax = 3

// part is one partition that a consumer reads. The consumer's lock guards all fields.
//
// Invariants:
//   - position <= the offset of the first record in items <= next.
//   - generation increases whenever prefetched records become invalid, so that nothing stale is
//     returned after Seek.
//   - inquiry increases whenever in-flight data becomes invalid. Responses and pushes for an older
//     value are dropped.
//   - At most one of fetching, subscription and leaving is set.
type part struct {
	partitionBase

	consumer *Consumer

	generation    uint32
	inquiry       uint32
	begun         bool  // a record was read, or the application chose the offset
	position      int64 // offset of the next record to return
	positionEpoch int32 // leader epoch of the record before it; -1 when none
	next          int64 // offset of the next record to request
	nextEpoch     int32 // leader epoch of the record before it; -1 when none
	highWatermark int64 // -1 until known
	end           int64 // where ConsumerStopAtEnd stops; -1 when it does not
	ended         bool  // a response showed that no records remain before end

	paused    bool
	removed   bool
	refetches int

	items      []*item
	bytes      int64         // size of items, as received
	listed     bool          // in the consumer's ready
	turnsAhead int           // consecutive turns taken ahead of others
	turnBytes  int           // decoded since it last went to the back of the line
	handledFor time.Duration // by a group's handler or loop, since the partition last yielded
	batchBytes int64         // the largest batch in its last frame; 0 before the first
	hungry     bool          // in the consumer's hungry
	fed        bool          // just removed from hungry; it has the turn

	leaving  *delivering // the subscription that is removing it, and may still push; nil if none
	fetching bool
	caughtUp bool // the last fetch left nothing to read, so the next step may subscribe
	waiting  bool // it has subscribed since its last fetch
	refused  bool // its last SUBSCRIBE has not succeeded, so an empty fetch doesn't reset the backoff

	follower    uint32    // follower to read from; 0 for the leader
	leaderUntil time.Time // read from the leader until then, after a follower failed
}

// start begins at an offset.
func (p *part) start(id [16]byte, offset int64, earliest bool) {
	p.restart(offset, -1)
	p.id = id
	p.begun = !earliest
	p.stopped, p.ended, p.failures, p.refetches = false, false, 0, 0
	p.notBefore, p.interruption = time.Time{}, interruption{}
	p.consumer.checkPaused()
}

// discard invalidates all prefetched and in-flight records.
func (p *part) discard() {
	p.generation++
	p.inquiry++
	items := p.items
	p.items = nil // freeing an item may drop paused ones
	for _, i := range items {
		p.free(i)
	}
	p.unsubscribe()
	p.caughtUp = false
	p.fetching = false // the response is dropped and releases its bytes on arrival
}

// list adds the partition to the ready list if it has something to return.
func (p *part) list() {
	k := p.consumer
	if len(p.items) == 0 || p.listed || p.paused || p.removed {
		return
	}
	p.listed, k.starved = true, false
	if len(k.ready) > 0 && p.turnsAhead < turnsAheadMax && p.turnBytes < k.config.fetchBytes &&
		p.head() < k.ready[0].head() {
		p.turnsAhead++
		k.ready = slices.Insert(k.ready, 0, p)
	} else {
		p.turnsAhead, p.turnBytes = 0, 0
		k.ready = append(k.ready, p)
	}
	k.some.fire()
}

// head is the time of the next record to be returned, in Unix milliseconds.
func (p *part) head() int64 {
	if len(p.items) == 0 || p.consumer.unpacking == p {
		return math.MaxInt64 // not known now
	}
	i := p.items[0]
	if len(i.decoded) > 0 {
		return i.decoded[0].Timestamp.UnixMilli()
	}
	if b, _, err := proto.NextBatch(i.raw); err == nil {
		return b.BaseTimestamp()
	}
	return math.MinInt64 // an error to report, or a time not yet known
}

// step asks for records when there is room for them.
func (p *part) step(now time.Time) time.Time {
	k := p.consumer
	k.mu.Lock()
	defer k.mu.Unlock()
	defer p.passTurn()
	if p.paused || p.bytes >= int64(k.config.fetchBytes) {
		p.caughtUp = false // a backlog may build up before it can take pushes
	}
	if p.removed || p.stopped || p.paused || p.checking || k.closed ||
		p.end >= 0 && (p.ended || p.next >= p.end) {
		return time.Time{}
	}
	if k.backsOff(p.base(), now) {
		return p.notBefore
	}
	again := p.returnToFollower(now)
	if p.fetching || p.subscription != nil || p.leaving != nil {
		return again
	}
	switch live, leader := p.source(now); {
	case live == nil:
		again = time.Time{}
	case k.config.mode == ConsumerPush || p.caughtUp && k.waitsInSubscription(live):
		p.waiting, p.refused = p.caughtUp, true
		p.caughtUp = false // whatever ends the subscription, a fetch comes next
		k.subscribe(p, live, leader)
	default:
		p.fetch(live, leader)
	}
	if now.Before(p.notBefore) {
		return p.notBefore
	}
	return again
}

// passTurn passes the turn to the next partition, whether or not this one used it.
func (p *part) passTurn() {
	if p.fed {
		p.fed, p.consumer.feeding = false, false
		p.consumer.feed()
	}
}

// received accepts fetched or pushed batches, which point into payload.
func (p *part) received(batches []byte, highWatermark int64, payload []byte, from *delivering) {
	p.failures = 0
	p.consumer.delivered(p.base())
	p.highWatermark = highWatermark
	next, epoch := p.next, p.nextEpoch
	var largest int64
	for rest := batches; len(rest) > 0; {
		b, after, err := proto.NextBatch(rest)
		if err != nil {
			if from != nil {
				from.owe(int64(len(batches)))
			}
			p.onCorrupt(p.next, p.next, err)
			return
		}
		if b.NextOffset() > next {
			next, epoch = b.NextOffset(), b.LeaderEpoch()
		}
		largest = max(largest, int64(len(b)))
		rest = after
	}
	if next == p.next {
		if from != nil {
			from.owe(int64(len(batches)))
		}
		return
	}
	p.next, p.nextEpoch = next, epoch
	p.begun = true
	p.batchBytes, p.consumer.batchBytes = largest, max(p.consumer.batchBytes, largest)
	p.buffer(batches, payload, from)
	p.list()
	if p.paused {
		p.consumer.checkPaused()
	}
}

// onCorrupt handles data that is corrupt on arrival. The data is refetched, and an error is reported
// if that doesn't help. base and next give its offset range, and are equal if the range is unknown.
func (p *part) onCorrupt(base, next int64, err error) {
	rejected := p.consumer.client.config.decompress.isRejected(err)
	if p.refetches < refetchesMax && !rejected {
		p.refetches++
		p.restart(p.position, p.positionEpoch)
		p.consumer.retryLater(p, time.Now(), nil)
		return
	}
	p.refetches = 0
	if p.consumer.config.skipCorrupt && next > base && !rejected {
		position, epoch := p.position, p.positionEpoch
		p.restart(next, -1)
		p.position, p.positionEpoch = position, epoch
		p.report(&PartitionError{Err: err, Base: base, Next: next})
		return
	}
	p.restart(p.position, p.positionEpoch)
	p.report(&PartitionError{Err: err, Base: base, Next: next, Stopped: true})
}

// restart resumes at an offset and drops prefetched records.
func (p *part) restart(offset int64, epoch int32) {
	p.discard()
	p.position, p.next = offset, offset
	p.positionEpoch, p.nextEpoch = epoch, epoch
	p.consumer.scheduler.look(p)
}

// report queues an error after the records that preceded it. A partition that it stops waits for a seek.
func (p *part) report(e *PartitionError) {
	e.setRecovery(recoveryBySeek)
	p.queueError(e)
}

func (p *part) queueError(e *PartitionError) {
	e.Topic, e.Partition = p.topic, p.number
	if e.Stopped && !e.Temporary() {
		p.stopped = true
		p.consumer.warnStopped(e)
	}
	p.items = append(p.items, &item{err: e, through: e.Next})
	p.list()
}

// stop reports err and stops the partition. If the cause is temporary, the partition is tried again later.
func (p *part) stop(err, cause error) {
	k := p.consumer
	if p.stopIfLockedOut(cause) {
		return
	}
	e := &PartitionError{Err: err, Base: p.next, Next: p.next, Stopped: true}
	e.setRecovery(recoveryFrom(cause, k.group != ""))
	switch {
	case !e.Temporary():
	case k.config.stopAtEnd:
		e.setRecovery(recoveryBySeek) // its loop must end, even if the fault doesn't
	case !k.interrupt(p, cause):
		return
	case len(p.items) > 0:
		if last := p.items[len(p.items)-1].err; last != nil && last.Temporary() {
			last.Err = e.Err // errors must not pile up while the application isn't polling
			return
		}
	}
	p.queueError(e)
}

// onRejected handles a failed request for the partition.
func (p *part) onRejected(err error) {
	k := p.consumer
	p.caughtUp = false
	if p.leaveFollower() {
		k.scheduler.look(p)
		return
	}
	code, known := proto.CodeOf(err)
	if !known {
		k.retryLater(p, time.Now(), err) // the connection ended
		return
	}
	rejection, ok := errors.AsType[*proto.Error](err)
	if !ok {
		rejection = &proto.Error{Code: code}
	}
	switch {
	case code == ErrOffsetOutOfRange && rejection.Offsets != nil:
		p.outOfRange(err, rejection.Offsets)
	case code == ErrLogTruncated && rejection.Truncation != nil:
		p.truncated(err, rejection.Truncation)
	case code == ErrCorruptRecord && rejection.Damage != nil && rejection.Damage.NextOffset > p.next:
		d := rejection.Damage
		e := &PartitionError{Err: err, Base: max(d.BaseOffset, p.next), Next: d.NextOffset,
			Stopped: !k.config.skipCorrupt}
		if !e.Stopped {
			p.next, p.nextEpoch = d.NextOffset, -1 // an epoch may begin in what is skipped
			k.scheduler.look(p)
		}
		p.report(e)
	case code == ErrUnknownTopic || code == ErrInvalidPartition:
		p.checkTopic()
	case code.Retriable(), code == ErrTooManySubscriptions && p.waiting:
		k.tryAgain(p, err, rejection)
	default:
		p.stop(err, err)
	}
}

// outOfRange applies the offset reset policy and reports the error.
func (p *part) outOfRange(err error, have *proto.OffsetRange) {
	if p.end >= 0 && p.next > have.Latest { // otherwise retention is the cause, and Latest may precede an open transaction
		p.end = min(p.end, have.Latest)
	}
	switch {
	case !p.begun:
		// The earliest record was requested and has since been deleted. That is not worth
		// reporting.
		p.restart(have.Earliest, -1)
		p.begun = true
	case p.consumer.config.reset == ConsumerResetEarliest:
		p.goOn(err, have.Earliest)
	case p.consumer.config.reset == ConsumerResetError:
		p.report(&PartitionError{Err: err, Base: p.next, Next: p.next, Stopped: true})
	case p.consumer.config.reset == consumerResetAt:
		p.resetAt(err)
	default:
		p.goOn(err, have.Latest)
	}
}

// goOn skips missing offsets and reports the gap. Prefetched records remain valid and are returned
// first.
func (p *part) goOn(err error, to int64) {
	base := p.next
	p.next, p.nextEpoch = to, -1
	p.report(&PartitionError{Err: err, Base: base, Next: to})
	p.consumer.retryLater(p, time.Now(), nil) // avoids a busy loop if the error repeats
}

// resetAt looks up the offset for the reset policy's timestamp and resumes there.
func (p *part) resetAt(cause error) {
	k := p.consumer
	p.meanwhile(func() func() {
		found, err := k.offsets(k.ctx, p.topic, []uint32{p.number}, StartTime(k.config.resetAt))
		return func() {
			if err != nil {
				p.stop(errors.Join(cause, err), err)
				return
			}
			p.goOn(cause, found[0])
		}
	})
}

// meanwhile suspends the partition while ask queries a broker. It then runs the function that ask
// returned with the lock held, unless the partition was repositioned or unassigned in the meantime.
func (p *part) meanwhile(ask func() func()) {
	k := p.consumer
	if p.checking || k.closed {
		return
	}
	p.checking = true
	inquiry := p.inquiry
	k.goroutines.Go(func() {
		then := ask()
		k.mu.Lock()
		defer k.mu.Unlock()
		p.checking = false
		if k.closed || p.removed || p.inquiry != inquiry {
			k.scheduler.look(p)
			return
		}
		then()
	})
}

// truncated resumes at the offset where the logs diverge. Prefetched records after that offset no
// longer exist. If none of them was returned to the application, no error is reported.
func (p *part) truncated(err error, t *proto.Truncation) {
	if p.position <= t.EndOffset && p.positionEpoch <= t.Epoch {
		p.restart(p.position, p.positionEpoch)
		// Back off, to avoid a busy loop if the error repeats.
		p.consumer.retryLater(p, time.Now(), nil)
		return
	}
	p.restart(min(t.EndOffset, p.position), t.Epoch)
	p.report(&PartitionError{Err: err, Base: p.next, Next: p.next})
}

func (p *part) unknown(time.Time) { p.checkTopic() }

// checkTopic checks whether the topic still exists. Offsets are meaningless in a recreated topic,
// so the application decides what to do in that case.
func (p *part) checkTopic() {
	k := p.consumer
	p.meanwhile(func() func() {
		t, err := k.client.cluster.Refresh(k.ctx, p.topic)
		return func() {
			if err == nil {
				err = p.misses(t)
			}
			if err != nil {
				p.stop(err, err)
				return
			}
			k.retryLater(p, time.Now(), ErrUnknownTopic.Errorf("partition %d is unknown to its leader", p.number))
		}
	})
}

// misses returns an error if the partition does not belong to t.
func (p *part) misses(t *cluster.Topic) error {
	if t.ID != p.id {
		return ErrUnknownTopic.Errorf("topic %q was deleted and recreated", p.topic)
	}
	if int(p.number) >= len(t.Partitions) {
		return partitionError(p.topic, p.number, len(t.Partitions))
	}
	return nil
}
