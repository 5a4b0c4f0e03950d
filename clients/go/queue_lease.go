package pulsemq

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/conn"
	"github.com/pulsemq/pulsemq/proto"
)

// tooLargeSnooze is long enough for a worker to get past all jobs of a batch that it can't decompress.
const tooLargeSnooze = 10 * time.Minute

// leasing is a subscription made with LEASE. Records arrive in LEASED frames, and credit is counted
// in records.
//
// Invariant: the broker's remaining credit (open) plus the busy messages does not exceed the number
// that the consumer's pace wants.
type leasing struct {
	subscription
	consumer *QueueConsumer
	// The member ID that holds the leases, even if the consumer has since rejoined.
	member  string
	open    int       // credit that the broker has
	askedAt time.Time // when the LEASE in flight was sent
	// Outcomes and extensions from the previous connection that must be confirmed before credit is granted.
	resuming int
	retired  bool // leases no more; ends once the held messages are settled

	// Partitions being added that have leftovers from the previous connection. No credit is granted
	// while there are any.
	resumes  map[readPartition]struct{}
	held     map[*QueueMessage]struct{} // neither settled nor lost
	awaiting int                        // held messages whose handlers have returned, and wait for their sends
	settlers map[proto.TopicPartition]*settler
	// Topic names, including those of partitions that are no longer leased from.
	names map[proto.TopicPartition]string
	ids   map[partKey][16]byte
}

// leasingAt is the subscription at a broker.
func (q *QueueConsumer) leasingAt(node uint32, live *conn.Conn) *leasing {
	return q.subscriptionAt(node, live, func(s subscription) *subscription {
		l := newLeasing(q, s)
		q.all[l] = struct{}{}
		return &l.subscription
	}).request.(*leasing)
}

func newLeasing(q *QueueConsumer, s subscription) *leasing {
	l := &leasing{
		subscription: s, consumer: q, member: q.memberID,
		resumes: map[readPartition]struct{}{}, held: map[*QueueMessage]struct{}{},
		settlers: map[proto.TopicPartition]*settler{}, names: map[proto.TopicPartition]string{},
		ids: map[partKey][16]byte{},
	}
	l.request = l
	return l
}

// lease adds a partition.
func (l *leasing) lease(p *queuePart) {
	tp := p.topicPartition()
	l.names[tp], l.ids[p.key()] = p.topic, p.id
	if len(l.consumer.adrift[tp]) > 0 {
		l.resumes[p] = struct{}{}
	}
	l.put(p)
}

// unlease removes a partition. Its prefetched messages are released, and those in progress are
// kept.
func (l *leasing) unlease(p *queuePart) {
	if slices.Contains(l.add, readPartition(p)) {
		delete(l.resumes, p) // the broker was never asked
	}
	l.take(p)
	l.giveBack(func(m *QueueMessage) bool {
		return m.Topic == p.topic && m.Partition == p.number
	})
}

// stop removes all partitions and then releases the prefetched messages. The order matters: a
// message released first could be leased to this member again with leftover credit, and would count
// as delivered when the subscription ends.
func (l *leasing) stop() {
	l.take(slices.Collect(maps.Values(l.parts))...)
	l.consumer.wakeExtend()
	l.giveBack(func(*QueueMessage) bool { return true })
	for _, t := range l.settlers {
		t.send() // a closing worker's acks don't wait for a deferrable request
	}
}

// giveBack releases the prefetched messages that match which.
func (l *leasing) giveBack(which func(*QueueMessage) bool) {
	for m := range l.held {
		if m.begun.IsZero() && which(m) {
			l.release(m)
		}
	}
}

// release returns a message to the broker as if it had not been delivered.
func (l *leasing) release(m *QueueMessage) { l.releaseAs(m, proto.SettlementRelease) }

func (l *leasing) releaseAs(m *QueueMessage, outcome proto.Settlement) {
	if m.settled {
		return
	}
	m.settled = true
	m.final = m.newOutcome(outcome)
	l.settle(l.partitionOf(m), &m.final)
	l.drop(m)
}

// drop removes a message from the held set, so that the broker may lease another.
func (l *leasing) drop(m *QueueMessage) {
	if _, ok := l.held[m]; ok {
		delete(l.held, m)
		l.change()
	}
	l.consumer.grantWithheld()
}

// awaitingMax limits the jobs that don't count against the credit while they wait for their handlers' sends.
const awaitingMax = 1024

// busy returns the number of held messages that count against the credit. Unless QueuePrefetch is set, a job that only
// waits for its sends makes room for the next one.
func (l *leasing) busy() int {
	p := &l.consumer.pace
	if l.awaiting == 0 || p.fixed > 0 {
		return len(l.held)
	}
	return len(l.held) - min(l.awaiting, len(l.held), awaitingMax, int(paceBytesMax/max(p.bytes, 1)))
}

// credit returns the credit to grant with the next LEASE: an amount large enough to justify a
// frame, or all that is available if a worker is idle.
func (l *leasing) credit() int {
	p := &l.consumer.pace
	owed := p.credit - l.open - l.busy()
	small := owed*creditFraction < p.credit && (l.open > 0 || l.busy() >= p.least)
	if q := l.consumer; q.config.onDemand {
		owed, small = q.wanted-l.open-len(q.ready), false
	} else if q.hung > 0 && q.handlers > 0 {
		owed = max(p.credit-q.hung, 1) - l.open - l.busy()
		if q.hung >= q.handlers*q.config.concurrency && q.polls == 0 {
			q.sharing.withheld = true // until a Poll waits
			return 0
		}
	}
	if owed <= 0 || l.retired || l.consumer.closed || l.resuming > 0 || len(l.resumes) > 0 ||
		small {
		return 0
	}
	if l.formerMemberResumes() {
		l.consumer.sharing.withheld = true
		return 0
	}
	if l.consumer.sharesCredit() {
		return l.sharedCredit(owed, time.Now())
	}
	return owed
}

func (l *leasing) topic(m *QueueMessage) [16]byte { return l.ids[partKey{m.Topic, m.Partition}] }

func (l *leasing) partitionOf(m *QueueMessage) proto.TopicPartition {
	return proto.TopicPartition{TopicID: l.topic(m), Partition: m.Partition}
}

func (l *leasing) message(add []readPartition, remove []proto.TopicPartition) proto.Message {
	credit := l.credit()
	if len(add) == 0 && len(remove) == 0 && credit == 0 {
		return nil
	}
	m := &proto.LeaseRequest{Subscription: l.id, Remove: remove, CreditRecords: uint32(credit),
		AckTimeoutMs: millis(l.consumer.config.ackTimeout)}
	if l.id == 0 {
		m.Group, m.MemberID = l.consumer.group, l.member
	}
	if l.consumer.pace.fixed == 0 && !l.consumer.config.onDemand {
		m.Workers = uint32(l.consumer.pace.least)
	}
	l.open += credit
	l.askedAt = time.Now()
	for _, a := range add {
		p := a.(*queuePart)
		m.Add = append(m.Add, proto.LeasePartition{TopicID: p.id, Partition: p.number,
			LeaderEpoch: -1, OwnerEpoch: p.owner, StartOffset: p.start,
			ReceivedEnd: max(1, l.consumer.receivedEnd[p.topicPartition()])})
	}
	return m
}

func (l *leasing) closing() proto.Message {
	return &proto.LeaseRequest{Subscription: l.id, Close: true, Release: !l.unfinished()}
}

// unfinished reports whether the broker may still be waiting for the outcome of a job that the
// application has started. That job's attempt must count when the subscription closes, because it may
// have made the application exit. A job whose handler is still running has not failed, and is released.
func (l *leasing) unfinished() bool {
	for m := range l.held {
		if !m.begun.IsZero() && m.ended == nil {
			return true
		}
	}
	for _, t := range l.settlers {
		// Outcomes that were already sent reach the broker before the close does.
		if slices.ContainsFunc(t.waiting, func(s *QueueOutcome) bool {
			return s.outcome != proto.SettlementRelease && s.outcome != proto.SettlementDecline
		}) {
			return true
		}
	}
	return false
}

func (l *leasing) response(payload []byte) (uint64, []proto.PartitionError, error) {
	now := time.Now()
	l.consumer.mu.Lock()
	l.consumer.pace.responded(l.node, l.askedAt, now)
	l.consumer.mu.Unlock()
	var r proto.LeaseResponse
	err := r.Decode(payload)
	return r.Subscription, r.Errors, err
}

// added resumes a partition's leftovers from the previous connection.
func (l *leasing) added(a readPartition, rejection error) {
	p := a.(*queuePart)
	if rejection == nil && (p.subscription == &l.subscription || l.consumer.parts[p.key()] != p) {
		// Otherwise the leader has changed, and the new leader gets the leftovers.
		l.resume(p.topicPartition())
	}
	delete(l.resumes, p)
	if rejection == nil && p.subscription == &l.subscription {
		p.failures = 0
		l.consumer.accepted(p.base())
	}
}

// push handles a LEASED frame.
func (l *leasing) push(payload []byte) {
	var d proto.LeasedPush
	if err := d.Decode(payload); err != nil {
		// Ignore a push that cannot be decoded. The connection's own checks will close it.
		return
	}
	tp := proto.TopicPartition{TopicID: d.TopicID, Partition: d.Partition}
	q := l.consumer
	if d.Error != nil && d.Error.Failed() {
		q.mu.Lock()
		defer q.mu.Unlock()
		if p := l.parts[tp]; p != nil {
			l.reject(asked{p, p.base().serial}, d.Error)
		}
		if d.Error.Code == ErrNotLeader && !l.retired && (q.mayResend() || l.leaderMoved(tp, d.Error)) {
			l.leaderChanged(tp, nil, d.Error)
			return
		}
		l.loseAll(d.Error, func(m *QueueMessage) bool { return l.partitionOf(m) == tp })
		l.change()
		return
	}
	q.mu.Lock()
	name := l.names[tp]
	q.mu.Unlock()
	messages, others, tooLarge := unpack(&d, name, q.decompress) // decompression is slow
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range d.Leases {
		l.open -= int(d.Leases[i].NextOffset - d.Leases[i].BaseOffset)
		q.noteReceived(tp, d.Leases[i].NextOffset)
	}
	l.open = max(l.open, 0)
	if l.ended {
		return
	}
	if p := q.parts[partKey{name, tp.Partition}]; p != nil && len(d.Leases) > 0 {
		p.storageErrors = 0
		q.delivered(p.base())
	}
	if tooLarge != nil {
		q.report(nil, tooLarge)
	}
	for i := range others {
		others[i].consumer = q
		l.settle(tp, &others[i])
	}
	timeout := time.Duration(d.TimeoutMs) * time.Millisecond
	now := time.Now()
	for _, m := range messages {
		m.consumer, m.lease, m.extendAt, m.until = q, l, now.Add(timeout/2), now.Add(timeout)
		m.AckTimeout, m.arrived, l.held[m] = timeout, now, struct{}{}
		if l.parts[tp] == nil || q.closed { // removed while this push was in flight
			l.release(m)
		} else {
			q.ready = append(q.ready, m)
		}
	}
	q.demand(0)
	q.ackAhead()
	q.leaseLasts(timeout)
	q.wakePoll()
	l.change()
}

// unpack decodes the leased records of a push into messages. It also returns outcomes for leased
// offsets that are in none of the batches: records removed by compaction are acknowledged, and
// corrupt ones are given back. If a custom decompressor rejects a batch for its size, the records are
// snoozed, and tooLarge says so.
func unpack(d *proto.LeasedPush, topic string,
	decompress decompressor) (messages []*QueueMessage, others []QueueOutcome, tooLarge error) {
	ranges := append([]proto.LeasedRange(nil), d.Leases...)
	// other settles everything up to an offset.
	other := func(up int64, outcome proto.Settlement, reason string) {
		for len(ranges) > 0 && ranges[0].BaseOffset < up {
			r := &ranges[0]
			next := min(r.NextOffset, up)
			others = append(others, QueueOutcome{base: r.BaseOffset, next: next, attempt: r.Attempt,
				outcome: outcome, reason: reason})
			if r.BaseOffset = next; next == r.NextOffset {
				ranges = ranges[1:]
			}
		}
	}
	for rest := d.Batches; len(rest) > 0 && len(ranges) > 0; {
		b, after, err := proto.NextBatch(rest)
		if err != nil {
			break
		}
		rest = after
		it := new(proto.RecordIterator)
		if err = b.ValidateCRC(); err == nil {
			_, err = decompress.open(it, b, consumerConfigDefault().recordBytesMax)
		}
		for err == nil && len(ranges) > 0 && it.Next() {
			r := it.Record()
			other(r.Offset, proto.SettlementAck, "")
			if len(ranges) == 0 || r.Offset < ranges[0].BaseOffset {
				continue
			}
			m := &QueueMessage{Attempt: int(ranges[0].Attempt), Last: ranges[0].Last,
				Record: Record{Topic: topic, Partition: d.Partition, Offset: r.Offset,
					LeaderEpoch: b.LeaderEpoch(),
					Timestamp:   time.UnixMilli(r.Timestamp), TimestampType: b.TimestampType(),
					Key: r.Key, Value: r.Value}}
			for _, h := range r.Headers {
				m.Headers = append(m.Headers, Header{Key: string(h.Key), Value: h.Value})
			}
			messages = append(messages, m)
			if ranges[0].BaseOffset++; ranges[0].BaseOffset == ranges[0].NextOffset {
				ranges = ranges[1:]
			}
		}
		if errors.Is(err, ErrOverloaded) {
			other(b.NextOffset(), proto.SettlementRelease, "")
		} else if decompress.isRejected(err) {
			first := len(others)
			other(b.NextOffset(), proto.SettlementRelease, "")
			for i := first; i < len(others); i++ {
				others[i].delay = millis(tooLargeSnooze)
				tooLarge = fmt.Errorf("job %s/%d@%d was snoozed for %v: %w", topic, d.Partition, others[i].base,
					tooLargeSnooze, err)
			}
		} else if err = errors.Join(err, it.Err()); err != nil {
			other(b.NextOffset(), proto.SettlementNack,
				"the batch could not be decoded: "+err.Error())
		}
	}
	if len(ranges) > 0 {
		other(ranges[len(ranges)-1].NextOffset, proto.SettlementAck, "")
	}
	return messages, others, tooLarge
}

// retire stops leasing and releases the prefetched messages. The subscription ends once the
// messages in progress are settled.
func (l *leasing) retire() {
	if l.ended || l.retired {
		return
	}
	l.retired = true
	if q := l.consumer; q.subscriptions[l.node] == &l.subscription {
		delete(q.subscriptions, l.node)
	}
	l.stop()
	l.idle()
}

// idle is called when some of the subscription's work has ended. It closes a retired subscription once it holds no
// messages, and has no requests left to send or to wait for. It also wakes a consumer that is closing. While a
// response is being applied, only resuming shows that some of its jobs have yet to return to held.
func (l *leasing) idle() {
	if l.consumer.closed {
		l.consumer.some.fire() // for awaitRemovals
	}
	if !l.retired || l.ended || l.asking || len(l.held) > 0 || l.resuming > 0 || len(l.remove) > 0 && l.id != 0 {
		return
	}
	for _, s := range l.settlers {
		if len(s.waiting) > 0 || len(s.sent) > 0 || len(s.deferred) > 0 {
			return
		}
	}
	l.close()
}

// over carries the held messages and their outcomes over to the next connection.
func (l *leasing) over(err error) {
	q := l.consumer
	delete(q.all, l)
	if !errors.Is(err, ErrClosed) && q.mayResend() {
		if l.part(err); q.closed {
			q.followAll()
		}
	}
	l.loseAll(err, func(*QueueMessage) bool { return true })
	for _, s := range l.settlers {
		s.fail(err)
	}
	q.some.fire()
}

// loseAll marks messages as lost after the broker has reclaimed their leases.
func (l *leasing) loseAll(err error, which func(*QueueMessage) bool) {
	for m := range l.held {
		if m.settled || !which(m) {
			continue
		}
		delete(l.held, m)
		m.settled = m.begun.IsZero() // the application never saw it
		m.lose(ErrLeaseLost.Errorf("the broker revoked the lease: %v", err))
	}
}
