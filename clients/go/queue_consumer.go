package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
	"github.com/pulsemq/pulsemq/proto"
)

// QueueConsumer is a worker in a queue group. Each job is leased to one worker and is acked,
// retried or dead-lettered individually. If a worker crashes, its unfinished jobs are redelivered.
// Delivery is at least once, or at most once with [QueueAtMostOnce].
//
// Use [QueueConsumer.Handle] to run a function for each job, [QueueConsumer.Messages] for a loop,
// or [QueueConsumer.Poll] for full control. All methods are safe for concurrent use.
type QueueConsumer struct {
	decompress decompressor

	subscriber // its context ends at the end of Close
	membership *membership
	config     queueConfig

	ctx      context.Context // ends with Close
	cancel   context.CancelFunc
	joining  context.Context // ends with the context of Close
	giveUp   context.CancelFunc
	finish   context.CancelFunc // cancels over
	handling sync.WaitGroup
	ended    chan struct{} // closed when the first Close has ended

	closed       bool
	handsOff     bool   // watchHandedOff is running
	tokens       uint64 // the last fencing token
	fatal        error  // why the member cannot continue
	reported     []*PartitionError
	interruption *membershipError // for the next poll; nil if there is none
	memberID     string
	joined       bool
	epoch        int64
	known        knownTopics            // topics that existed when the member was created
	parts        map[partKey]*queuePart // the assigned partitions
	// All subscriptions, including retired ones that are finishing their jobs.
	all   map[*leasing]struct{}
	ready []*QueueMessage // leased, and not handed out
	// Messages at which a loop exited. They are released when the next loop starts.
	left     []*QueueMessage
	pace     pace
	sharing  sharing
	polls    int       // waiting Poll calls
	wanted   int       // messages those calls want, with QueueOnDemand
	polled   time.Time // when the last Poll returned
	handlers int       // running Handle calls
	awaiting int       // handler calls that have returned, and wait for their sends
	hung     int       // handlers that are still running after the handle timeout
	// with QueueAtMostOnce: acknowledged, and not handed out
	acked  []*QueueMessage
	acking int // like acked, but the ack is still in flight
	// Outcomes and extensions left over from closed connections.
	adrift map[proto.TopicPartition][]*QueueOutcome
	// When a closing worker stops retrying them. It is zero until its handlers have finished.
	followsUntil time.Time
	// The offset after the highest one that each partition has delivered.
	receivedEnd map[proto.TopicPartition]int64
	following   int           // calls to follow that are connecting
	some        signal        // fires when there may be something for Poll
	arrived     chan struct{} // has an element when one Poll should look for a job
	timeout     time.Duration // the shortest lease seen; 0 none
	// Signaled when timeout gets shorter.
	beats         chan struct{}
	prefetchWatch prefetchWatch
	// Topics for which the missing dead-letter topic has already been logged.
	warned   map[string]bool
	reports  []queueReport
	lost     lostLeases
	reporter chan struct{} // has an element when there are reports or lost leases
}

// queueReport is a pending call to QueueOnError.
type queueReport struct {
	message *QueueMessage
	err     error
}

// queuePart is a partition that is assigned to the consumer.
type queuePart struct {
	partitionBase
	consumer *QueueConsumer
	owner    int64
	start    int64 // start offset for a new group; -1 until resolved

	storageErrors int // since the last delivery
}

// NewQueueConsumer creates a worker that joins a queue group in the background. Retriable failures
// to join are retried, and others are returned by Poll.
func (c *Client) NewQueueConsumer(group string, options ...QueueOption) (*QueueConsumer, error) {
	config := queueConfigDefault()
	config.clientName = c.config.name
	for _, option := range options {
		option(&config)
	}
	if err := config.validate(group); err != nil {
		return nil, fmt.Errorf("pulsemq: %w", err)
	}
	q := &QueueConsumer{
		decompress: c.config.decompress,
		config:     config,
		parts:      map[partKey]*queuePart{}, all: map[*leasing]struct{}{},
		beats:    make(chan struct{}, 1),
		reporter: make(chan struct{}, 1), arrived: make(chan struct{}, 1),
		pace: newPace(&config), ended: make(chan struct{}),
	}
	q.ctx, q.cancel = context.WithCancel(context.Background())
	q.joining, q.giveUp = context.WithCancel(context.Background())
	over, finish := context.WithCancel(context.Background())
	q.finish = finish
	q.open(c, group, groupRetry, over)
	q.membership = newMembership(q.ctx, c, group, q)
	if !c.enter(q) {
		q.scheduler.end()
		return nil, ErrClosed
	}
	context.AfterFunc(q.ctx, c.cluster.Watch(func(t *cluster.Topic) {
		q.mu.Lock()
		defer q.mu.Unlock()
		wakeBackoffs(&q.subscriber, q.parts, t)
	}))
	q.goroutines.Go(q.belong)
	q.goroutines.Go(q.extend)
	go q.notify() // Close doesn't wait for this, since the callback may call Close
	return q, nil
}

// Poll waits for a job. The job stays leased to this worker until you settle it with Ack, Nack,
// Reject or Release. The error is a [PartitionError], [ErrClosed], a failure to join or stay in the
// group, or the error of ctx. Poll returns a temporary failure once, and a permanent one from every call.
func (q *QueueConsumer) Poll(ctx context.Context) (*QueueMessage, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.demand(1)
	defer q.demand(-1)
	return q.wait(ctx)
}

// PollBatch waits like [QueueConsumer.Poll] and returns the available jobs, up to the limit given
// by most. Unless [QueuePrefetch] is set, it also raises the prefetch to at least that number.
func (q *QueueConsumer) PollBatch(ctx context.Context, most int) ([]*QueueMessage, error) {
	if most < 1 || most > paceMax {
		return nil, ErrInvalidRequest.Errorf("the PollBatch size is %d; it must be between 1 and %d", most,
			paceMax)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.demand(most)
	defer q.demand(-most)
	q.pace.atLeast(most)
	for l := range q.all {
		l.change()
	}
	m, err := q.wait(ctx)
	if err != nil {
		return nil, err
	}
	messages := []*QueueMessage{m}
	for len(messages) < most {
		if m = q.next(); m == nil {
			break
		}
		messages = append(messages, m)
	}
	return messages, nil
}

// demand adjusts the number of messages wanted, with QueueOnDemand. Credit cannot be revoked, so
// surplus messages are released when they arrive.
func (q *QueueConsumer) demand(change int) {
	if !q.config.onDemand {
		return
	}
	q.wanted += change
	q.ready = slices.DeleteFunc(q.ready, func(m *QueueMessage) bool {
		return m.settled || m.lost != nil
	})
	for len(q.ready) > q.wanted {
		m := q.ready[len(q.ready)-1]
		m.lease.release(m)
		q.ready = q.ready[:len(q.ready)-1]
	}
	for l := range q.all {
		l.change()
	}
}

// wait implements Poll. The caller must hold the lock.
func (q *QueueConsumer) wait(ctx context.Context) (job *QueueMessage, _ error) {
	q.polls++
	defer func() {
		q.polls--
		q.wakePoll()
		if job != nil {
			q.polled = job.begun // saves reading the clock again
		} else {
			q.polled = time.Now()
		}
	}()
	for {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		switch {
		case q.closed && len(q.acked)+q.acking > 0: // no other consumer will get these
		case q.closed:
			return nil, ErrClosed
		case len(q.reported) > 0:
			reported := q.reported[0]
			q.reported = q.reported[1:]
			q.some.fire() // there may be more, for others
			return nil, reported
		case q.fatal != nil:
			return nil, q.fatal
		case q.interruption != nil:
			err := q.interruption
			q.interruption = nil
			return nil, err
		}
		q.ackAhead()
		if m := q.next(); m != nil {
			return m, nil
		}
		q.grantWithheld()
		some := q.some.wait()
		q.mu.Unlock()
		select {
		case <-some:
		case <-q.arrived:
		case <-ctx.Done():
		}
		q.mu.Lock()
	}
}

// next hands out the oldest waiting message, or returns nil if there is none.
func (q *QueueConsumer) next() *QueueMessage {
	if q.config.atMostOnce {
		if len(q.acked) == 0 {
			return nil
		}
		m := q.acked[0]
		q.acked = q.acked[1:]
		m.begun = time.Now()
		m.lease.drop(m)
		return m
	}
	m := q.first()
	if m != nil {
		m.begun = time.Now()
	}
	return m
}

// first removes and returns the oldest leased message that has not been started, or nil.
func (q *QueueConsumer) first() *QueueMessage {
	for len(q.ready) > 0 {
		m := q.ready[0]
		q.ready[0] = nil
		q.ready = q.ready[1:]
		if !m.settled && m.lost == nil { // otherwise it was released meanwhile
			return m
		}
	}
	return nil
}

// ackAhead acknowledges messages before they are handed out, with QueueAtMostOnce. It acknowledges
// only as many as callers are waiting for or Handle will soon take, so that Close can release the
// rest. The caller must hold the lock.
func (q *QueueConsumer) ackAhead() {
	if !q.config.atMostOnce || q.closed {
		return
	}
	want := q.polls
	if q.handlers > 0 {
		want += q.pace.ahead()
	}
	for len(q.acked)+q.acking < want {
		m := q.first()
		if m == nil {
			return
		}
		q.acking++
		m.settled = true
		m.final = m.newOutcome(proto.SettlementAck)
		m.lease.settle(m.lease.partitionOf(m), &m.final)
	}
}

// ackedAhead handles the result of an acknowledgment sent by ackAhead.
func (q *QueueConsumer) ackedAhead(m *QueueMessage, err error) {
	if q.acking--; err == nil {
		q.acked = append(q.acked, m)
	} else {
		m.lease.drop(m) // it was never handed out
	}
	q.some.fire()
}

// Messages returns an iterator that polls for jobs. Settle each job, usually with Ack, before the next
// iteration. Otherwise the loop ends with [ErrUnfinished], and the job is nacked. To pass jobs to other goroutines, use
// [QueueConsumer.Poll].
//
// If the loop exits by break or return, you can still settle its current job. Otherwise the job is returned to the queue
// when another loop starts or the consumer closes.
//
// The iteration ends when the consumer is closed, or after the current job when ctx is done. A
// [PartitionError] or a temporary failure to stay in the group is yielded to the loop, which may continue.
func (q *QueueConsumer) Messages(ctx context.Context) iter.Seq2[*QueueMessage, error] {
	return func(yield func(*QueueMessage, error) bool) {
		q.giveBackLeft()
		for {
			m, err := q.pollForLoop(ctx)
			switch {
			case errors.Is(err, ErrClosed) || err != nil && ctx.Err() != nil:
				return
			case err != nil:
				if !yield(nil, err) || !loopContinues(err) {
					return
				}
				continue
			}
			if !yield(m, nil) {
				q.leave(m)
				return
			}
			if err := q.endIteration(ctx, m); err != nil {
				yield(nil, err)
				return
			}
		}
	}
}

func (q *QueueConsumer) pollForLoop(ctx context.Context) (*QueueMessage, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.demand(1)
	defer q.demand(-1)
	m, err := q.wait(ctx)
	if err == nil {
		m.inLoop = true
	}
	return m, err
}

// endIteration returns an error if a loop asks for another job without having settled m.
func (q *QueueConsumer) endIteration(ctx context.Context, m *QueueMessage) error {
	q.mu.Lock()
	m.sendLazyAck(false)
	m.passed = m.tx != nil && !m.declined
	settled, unsent, closed := m.settled || m.passed || m.lost != nil, m.unsent, q.closed
	q.mu.Unlock()
	switch {
	case settled:
	case unsent != nil:
		m.settleBy(proto.SettlementNack, 0, unsent.Error())
	case closed, ctx.Err() != nil: // the loop ends as after a break
		q.leave(m)
	default:
		err := errUnacked(partKey{m.Topic, m.Partition}, m.Offset, "before the next read", adviceWorker)
		m.settleBy(proto.SettlementNack, 0, err.Error())
		return err
	}
	return nil
}

// leave records the message at which a loop exited.
func (q *QueueConsumer) leave(m *QueueMessage) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if m.sendLazyAck(false); !m.settled {
		q.left = append(q.left, m)
	}
}

// giveBackLeft has the messages at which loops exited redelivered, unless they have been settled
// since.
func (q *QueueConsumer) giveBackLeft() {
	q.mu.Lock()
	left := q.left
	q.left = nil
	q.mu.Unlock()
	for _, m := range left {
		m.settleBy(proto.SettlementNack, 0, "the worker exited its message loop")
	}
}

// settleBy settles a message unless the application already has. A message whose Nack could not be
// sent, or whose transaction did not commit, is given back instead of acknowledged. It reports whether it settled the message.
func (m *QueueMessage) settleBy(outcome proto.Settlement, delay time.Duration, reason string) bool {
	m.consumer.mu.Lock()
	if outcome != proto.SettlementAck {
		m.declineInTransaction()
	}
	m.passed = m.tx != nil && !m.declined
	settled, unsent := m.settled || m.passed, m.unsent
	m.lazyAck = m.lazyAck || !settled && unsent == nil && outcome == proto.SettlementAck
	m.consumer.mu.Unlock()
	if unsent != nil && outcome == proto.SettlementAck {
		outcome, reason = proto.SettlementNack, unsent.Error()
	}
	if !settled {
		m.settle(outcome, delay, reason)
	}
	return !settled
}

// wakePoll wakes one Poll if a job is ready. That Poll wakes the next one when it returns, so a single job
// doesn't wake every idle handler. The caller must hold the lock.
func (q *QueueConsumer) wakePoll() {
	if len(q.ready) > 0 && q.polls > 0 {
		wakeUp(q.arrived)
	}
	q.noteWaitingJobs()
}

// report queues a call to QueueOnError. The caller must hold the lock.
func (q *QueueConsumer) report(m *QueueMessage, err error) {
	if q.config.onError == nil {
		return
	}
	q.reports = append(q.reports, queueReport{m, err})
	wakeUp(q.reporter)
}

// notify logs lost leases and calls QueueOnError.
func (q *QueueConsumer) notify() {
	for over := false; !over; {
		select {
		case <-q.reporter:
		case <-q.over.Done():
			over = true // after delivering the remaining reports
		}
		q.mu.Lock()
		reports, lost := q.reports, q.lost
		q.reports, q.lost = nil, lostLeases{}
		q.mu.Unlock()
		q.logLost(lost)
		for _, r := range reports {
			func() {
				defer q.client.config.logPanic("the QueueOnError callback")
				q.config.onError(r.message, r.err)
			}()
		}
	}
}

// step leases from the partition if its leader is known and connected.
func (p *queuePart) step(now time.Time) time.Time {
	q := p.consumer
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.parts[p.key()] != p || q.closed || p.subscription != nil || p.checking || p.stopped {
		return time.Time{}
	}
	if !q.backsOff(p.base(), now) {
		if live, leader := q.leader(p, now); live != nil {
			q.leasingAt(leader.Leader, live).lease(p)
		}
	}
	if now.Before(p.notBefore) {
		return p.notBefore
	}
	return time.Time{}
}

// unknown waits for the next assignment or heartbeat to update the metadata.
func (p *queuePart) unknown(now time.Time) {
	p.refresh(now, ErrUnknownTopic.Errorf("cannot look up partition %d; check that the topic exists and that this user may read it", p.number))
}

// refresh retries the partition with newer metadata.
func (p *queuePart) refresh(now time.Time, err error) {
	p.consumer.client.cluster.RefreshLater(p.topic)
	p.consumer.retryLater(p, now, err)
}

func (p *queuePart) onRejected(err error) {
	q := p.consumer
	if q.parts[p.key()] != p || q.closed {
		return
	}
	rejection, _ := errors.AsType[*proto.Error](err)
	switch {
	case rejection == nil:
		q.retryLater(p, time.Now(), err) // the connection ended
	case rejection.Code == ErrOffsetOutOfRange && rejection.Offsets != nil:
		q.begin(p, rejection)
	case rejection.Code == ErrUnknownTopic, rejection.Code == ErrInvalidPartition,
		rejection.Code == ErrStaleEpoch, rejection.Code == ErrUnknownGroup:
		p.refresh(time.Now(), err)
	case rejection.Code == ErrStorageError:
		// It follows a successful LEASE, which has reset the backoff.
		p.failures = max(p.failures, p.storageErrors)
		p.storageErrors++
		q.tryAgain(p, err, rejection)
	case rejection.Code.Retriable():
		q.tryAgain(p, err, rejection)
	case !temporary(err):
		q.failAt(p, err)
	case q.interrupt(p, err):
		q.stop(p, err, recoveryByRetry)
	}
}

// failAt ends the worker because of a partition's permanent error.
func (q *QueueConsumer) failAt(p *queuePart, err error) {
	q.stop(p, err, recoveryNone)
	q.fail(wrapTopic(p.topic, err))
}

// stop reports why a partition has stopped delivering.
func (q *QueueConsumer) stop(p *queuePart, err error, how recovery) {
	about := &PartitionError{Topic: p.topic, Partition: p.number, Err: err, Stopped: true}
	about.setRecovery(how)
	if rejection, ok := errors.AsType[*proto.Error](err); ok && rejection.Offsets != nil {
		about.Base, about.Next = rejection.Offsets.Earliest, rejection.Offsets.Earliest
	}
	if !about.Temporary() {
		p.stopped = true
		q.warnStopped(about)
	}
	q.reported = appendReport(q.reported, about)
	q.some.fire()
}

// begin resolves the group's start offset in a partition.
func (q *QueueConsumer) begin(p *queuePart, rejection *proto.Error) {
	start := q.config.start
	if p.start >= 0 { // the broker has rejected a start offset before
		q.retryLater(p, time.Now(), rejection)
	}
	switch {
	case q.config.startNone:
		q.failAt(p, errors.Join(ErrNoOffset, rejection))
	case start.kind == startEarliest, start.kind == startLatest && q.known.isNew(p.key(), p.id):
		p.start = rejection.Offsets.Earliest
	case start.kind == startLatest:
		p.start = rejection.Offsets.Latest
	case start.kind == startOffset && p.start < 0:
		p.start = start.offset
	case start.kind == startOffset:
		q.failAt(p, rejection)
	default:
		q.beginAt(p, start)
	}
	q.scheduler.look(p)
}

// beginAt looks up the offset for a timestamp. A time after the last record resolves to the end.
func (q *QueueConsumer) beginAt(p *queuePart, start Start) {
	p.checking = true
	q.goroutines.Go(func() {
		a := q.client.Admin()
		found, err := a.ListOffsets(q.ctx, p.topic, OffsetSpec{kind: proto.OffsetKindTimestamp, ms: start.ms}, p.number)
		if err == nil && found[0].Err == nil && found[0].Offset < 0 {
			found, err = a.ListOffsets(q.ctx, p.topic, OffsetLatest(), p.number)
		}
		if err == nil {
			err = found[0].Err
		}
		q.mu.Lock()
		defer q.mu.Unlock()
		if p.checking = false; err != nil {
			q.retryLater(p, time.Now(), err)
			return
		}
		p.start = found[0].Offset
		q.scheduler.look(p)
	})
}

// MemberID returns the worker's ID in the group. The ID changes when the worker rejoins.
func (q *QueueConsumer) MemberID() string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.memberID
}

// Assignment returns the partitions that this worker can receive jobs from, sorted by topic and
// partition. Their offsets are -1, because a worker does not know the whole group's progress.
func (q *QueueConsumer) Assignment() []GroupPartition {
	q.mu.Lock()
	defer q.mu.Unlock()
	var all []GroupPartition
	for key := range q.parts {
		all = append(all, GroupPartition{key.topic, key.number, -1})
	}
	sortGroupPartitions(all)
	return all
}

// Close releases prefetched jobs, waits for running handlers to finish, and leaves the group.
// A job whose handler outlasts ctx is released without counting an attempt.
// Unsettled jobs from Poll or Messages are redelivered immediately, and the attempt counts.
//
// If the broker is unreachable, Close retries pending acks and nacks until ctx is done, or for five
// seconds if ctx has no deadline.
//
// If ctx is done first, Close sends the pending acks and nacks and leaves anyway, which can take
// another second or two. If ctx was canceled, a slow broker gets up to five seconds for that. A
// static member stays in the group until its session times out. Additional calls wait for the first
// one. When called from a handler, Close does not wait for that handler.
func (q *QueueConsumer) Close(ctx context.Context) error {
	patience, cancel := atLeast(ctx, closeLeast)
	defer cancel()
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		return waitFor(patience, q.ended)
	}
	q.closed = true
	for l := range q.all {
		l.stop()
	}
	q.followAll()
	q.some.fire()
	q.mu.Unlock()
	defer close(q.ended)
	defer q.client.leave(q)
	defer q.giveUp()
	defer context.AfterFunc(patience, q.giveUp)()
	q.cancel()
	q.scheduler.end()
	var unfinished error
	if !q.awaitHandlers(patience, calledFrom("(*QueueMessage).handle")) {
		unfinished = fmt.Errorf("pulsemq: queue group %q: a job is still running and will be redelivered: %w",
			q.group, patience.Err())
	}
	q.limitFollowing(patience)
	q.awaitRemovals(patience)
	last, cancel := q.client.leaveContext(ctx)
	defer cancel()
	_ = q.settled(last) // jobs that arrive during this wait are released, so wait for those too
	err := errors.Join(unfinished, q.settled(last))
	q.mu.Lock()
	var closing []<-chan struct{}
	for l := range q.all {
		if l.close(); l.closeResponded != nil {
			closing = append(closing, l.closeResponded)
		}
	}
	q.forgetAdrift(time.Time{}, true)
	q.mu.Unlock()
	for _, responded := range closing { // closing the connection first would count attempts
		_ = waitFor(last, responded)
	}
	q.finish()
	_ = waitFor(last, done(&q.goroutines))
	q.mu.Lock()
	member, epoch, joined := q.memberID, q.epoch, q.joined
	q.mu.Unlock()
	if !joined {
		return err
	}
	return errors.Join(err, q.config.leave(last, q.client, q.group, member, epoch))
}

// awaitHandlers waits for the running handlers and their sends. Inside a handler, it waits only for the sends of the calls
// that have returned. It returns false if ctx ends first.
func (q *QueueConsumer) awaitHandlers(ctx context.Context, inHandler bool) bool {
	if !inHandler {
		return waitFor(ctx, done(&q.handling)) == nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.some.waitWhile(ctx, &q.mu, func() bool { return q.awaiting > 0 })
}

// abandon closes the consumer when its client is closed.
func (q *QueueConsumer) abandon() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = q.Close(ctx)
}

// done returns a channel that is closed when the wait group finishes.
func done(group *sync.WaitGroup) <-chan struct{} {
	over := make(chan struct{})
	go func() {
		group.Wait()
		close(over)
	}()
	return over
}

// awaitRemovals waits for the brokers to confirm that they have stopped leasing. Jobs that
// are in transit arrive in the meantime and are released. Closing the subscription first would
// count an attempt for each of them. It also waits for connections to new leaders.
func (q *QueueConsumer) awaitRemovals(ctx context.Context) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.some.waitWhile(ctx, &q.mu, func() bool {
		pending := q.following > 0
		for l := range q.all {
			pending = pending || l.asking
		}
		return pending
	})
}

// settled waits until every outcome has reached the broker.
func (q *QueueConsumer) settled(ctx context.Context) error {
	q.mu.Lock()
	var last []*QueueOutcome
	for _, list := range q.adrift {
		for _, s := range list {
			if q.following > 0 && !s.resumes {
				last = append(last, s)
			}
		}
	}
	for l := range q.all {
		for _, t := range l.settlers {
			last = append(last, t.unconfirmed()...)
		}
	}
	q.mu.Unlock()
	for _, s := range last {
		_ = s.Wait(ctx) // the code that settled the message gets the result
	}
	return ctx.Err()
}
