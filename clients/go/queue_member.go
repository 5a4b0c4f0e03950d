package pulsemq

import (
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// This file holds a QueueConsumer's background work: membership, assignment changes and lease
// extension.

// belong keeps the member in its group until Close.
func (q *QueueConsumer) belong() {
	known, _ := q.client.lookAround(q.ctx, q.group, &q.config.memberConfig,
		q.config.start.kind == startLatest && !q.config.startNone)
	q.mu.Lock()
	q.known = known
	q.mu.Unlock()
	err := q.membership.run()
	q.mu.Lock()
	if err != nil {
		q.fail(err)
	}
	id, epoch, joined := q.memberID, q.epoch, q.joined
	q.mu.Unlock()
	if !joined || err == nil && q.ctx.Err() != nil {
		return // Close leaves the group
	}
	q.loseAll()
	q.config.quit(q.joining, q.client, q.group, id, epoch)
}

// fail makes the worker leave its group, and every poll return err. The caller must hold the lock.
func (q *QueueConsumer) fail(err error) {
	if q.fatal != nil {
		return
	}
	q.fatal = err
	q.membership.fail(err)
	q.some.fire()
}

func (q *QueueConsumer) interrupted(err *membershipError) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.interruption = err
	q.some.fire()
}

// join adds the member to its group, and returns its first assignment.
func (q *QueueConsumer) join() (*proto.GroupAssignment, error) {
	id, response, err := q.config.join(q.joining, q.ctx, q.client, q.group, GroupQueue)
	if err != nil {
		return nil, err
	}
	q.mu.Lock()
	q.memberID, q.epoch, q.joined = id, response.MemberEpoch, true
	q.mu.Unlock()
	return &response.Assignment, nil
}

// live sends heartbeats and applies assignments until the membership ends.
func (q *QueueConsumer) live(first *proto.GroupAssignment) error {
	q.apply(first)
	applied, heard := first.Version, time.Now()
	ctx := q.membership.ctx
	for {
		q.mu.Lock()
		request := &proto.HeartbeatRequest{Group: q.group, MemberID: q.memberID, MemberEpoch: q.epoch, Applied: applied}
		q.mu.Unlock()
		response, err := q.config.heartbeat(ctx, q.client, request)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			heard = time.Now()
			q.membership.confirmed()
			if a := response.Assignment; a != nil {
				q.apply(a)
				applied = a.Version
			}
			continue
		case !q.membership.survives(err):
			return err
		case time.Since(heard) > q.config.session:
			return errSessionExpired // it has been removed by now
		}
		q.membership.backOff(err)
	}
}

// apply leases from the partitions of an assignment, and from no others.
func (q *QueueConsumer) apply(a *proto.GroupAssignment) {
	q.mu.Lock()
	defer q.mu.Unlock()
	want := map[partKey]*queuePart{}
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			key := partKey{t.Name, p.Partition}
			want[key] = &queuePart{consumer: q, owner: p.OwnerEpoch, start: -1,
				partitionBase: partitionBase{topic: t.Name, number: p.Partition, id: t.TopicID}}
		}
	}
	for key, p := range q.parts {
		if w := want[key]; w == nil || w.owner != p.owner || w.id != p.id {
			q.drop(p)
		}
	}
	for key, p := range want {
		if q.parts[key] == nil {
			q.parts[key] = p
			q.scheduler.look(p)
		}
	}
}

// drop stops leasing from a partition.
func (q *QueueConsumer) drop(p *queuePart) {
	delete(q.parts, p.key())
	if s := p.subscription; s != nil {
		s.request.(*leasing).unlease(p)
		q.wakeExtend()
	}
	if tp := p.topicPartition(); q.joined && len(q.adrift[tp]) > 0 && q.client.cluster.Several() {
		q.follow(tp)
	}
}

// loseAll handles the member's removal from the group. Prefetched messages are released, and
// started ones continue. They can still be settled, because they are leased to the old member ID.
func (q *QueueConsumer) loseAll() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.joined = false
	for _, p := range q.parts {
		q.drop(p)
	}
	for l := range q.all {
		l.retire()
	}
}

// leaseLasts records the lease duration. The caller must hold the lock.
func (q *QueueConsumer) leaseLasts(timeout time.Duration) {
	if q.timeout == 0 || timeout < q.timeout {
		q.timeout = timeout
		q.wakeExtend()
	}
}

// wakeExtend makes extend check the leases now.
func (q *QueueConsumer) wakeExtend() { wakeUp(q.beats) }

// extend renews the leases of messages in progress. A prefetched message that has waited for half
// of its lease is released, since another worker may be free.
func (q *QueueConsumer) extend() {
	for {
		q.mu.Lock()
		every := time.Hour
		if q.timeout > 0 {
			every = min(max(q.timeout/8, 10*time.Millisecond), time.Second)
		}
		if q.watchPrefetch() {
			every = min(every, paceAhead/2)
		}
		if q.extendUnsubscribed(time.Now()) {
			every = min(every, followInterval)
		}
		q.mu.Unlock()
		select {
		case <-q.over.Done():
			return
		case <-q.beats:
		case <-time.After(every):
		}
		q.extendAll(time.Now())
	}
}

func (q *QueueConsumer) extendAll(now time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.forgetAdrift(now, false)
	q.rest(now)
	q.grantWithheld() // lost leases make room too
	for l := range q.all {
		for m := range l.held {
			switch {
			case now.Before(m.extendAt) || m.lost != nil || m.settled || m.handedOff:
			case m.abandoned:
				l.drop(m)
			case m.begun.IsZero():
				l.release(m)
			case now.Sub(m.begun) >= q.config.handleMax: // let its lease expire
				m.extendAt = m.until
				time.AfterFunc(m.until.Sub(now), func() { q.overdue(m) })
			default:
				m.extendAt, m.until = now.Add(q.timeout/2), now.Add(m.AckTimeout)
				l.settle(l.partitionOf(m), new(m.newOutcome(proto.SettlementExtend)))
			}
		}
	}
}

// overdue abandons a message that has been processed for too long. Its lease has expired, and it
// goes to another worker.
func (q *QueueConsumer) overdue(m *QueueMessage) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if m.settled || m.lost != nil || time.Now().Before(m.until) {
		return
	}
	var effect string
	if atomic.SwapInt32(&m.inHandler, 0) != 0 {
		q.hung++
		effect = "; the worker takes no job in its place until its handler returns"
	}
	m.lose(ErrLeaseLost.Errorf("the job ran longer than QueueHandleTimeout (%v)%s",
		q.config.handleMax, effect))
	m.lease.drop(m)
}
