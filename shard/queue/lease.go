package queue

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/ledger"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/push"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// leaseSubscription is this shard's part of one lease subscription. Its credit is counted in
// records.
//
// Invariant: each started consumer is either in its group's ready queue or parked. No consumer is
// parked while the subscription can accept deliveries.
type leaseSubscription struct {
	push.Subscription[*consumer]
	isolation
	transit  transit
	departed []*consumer // ended consumers that may still hold leases
	// parked holds the consumers that are parked until the subscription can accept deliveries
	// again. Some may have ended.
	parked []*consumer
	// unparked holds the consumers that were last taken from parked. Some may have ended.
	unparked  []*consumer
	announced bool // the reactor knows that records are waiting for credit
	graceful  bool // the worker has closed it, and gives its leases back without counting their attempts
}

// consumer is a member's lease subscription to one partition. It owns the resulting leases.
type consumer struct {
	push.SubscribedPartition
	subscription *leaseSubscription
	queue        *queueGroup
	member       string
	owner        int64
	timeout      int64 // lease timeout in nanoseconds; 0 uses the topic's
	holder       uint32
	bytesMax     int64 // maximum size of a delivery
	concurrency  int   // how many records the member processes at a time; 0 if unknown
	// finalAttempts counts the final-attempt records that are claimed for the consumer but not
	// leased yet.
	finalAttempts int
	leaseDeadline int64     // upper bound on its lease deadlines; monotonic
	receivedEnd   int64     // see mail.Lease.ReceivedEnd
	older         *consumer // the same member's previous consumer
	share         bool      // see mail.Lease.Share
	started       bool      // its group has a window
	waiting       bool      // in queue.workers.ready
	served        bool      // has had a delivery since it started waiting
	tokens        fencingTokens
}

// PartitionID returns the ID of the partition.
func (s *consumer) PartitionID() core.PartitionID { return s.queue.partition.ID }

// leaseSubscription returns the lease subscription that a request names, creating it if needed.
func (m *Shard) leaseSubscription(r *mail.Request) *leaseSubscription {
	client := m.Connection(r)
	return port.FindSubscription(client, r.ID, func() *leaseSubscription {
		l := &leaseSubscription{}
		l.Init(m.Shard, client, r, l, grantsPerSubscriptionMax)
		return l
	})
}

// consumerOf returns the subscription's consumer of a partition, or nil. All its consumers have the same group.
func (l *leaseSubscription) consumerOf(p *Partition) *consumer {
	if p != nil && len(l.Partitions) > 0 {
		if q := p.byName[l.Partitions[0].queue.name]; q != nil {
			return l.Find(p.ID, q.workers.consumers)
		}
	}
	return nil
}

// Lease adds a partition to a lease subscription, and starts the group there if needed.
func (p *Partition) Lease(r *mail.Request) {
	m, b := p.shard, r.Body.(*mail.Lease)
	err := p.checkListed(b.Group)
	if held := p.checkHeld(b.Group); held != nil && p.Offsets.Table.Window(b.Group) != nil {
		err = held
	} else if held != nil {
		b.Start = p.Replica.LogStartOffset() // a mirror leaves a group alone if it is ahead of the source
	}
	if err == nil {
		err = p.leasable(b)
	}
	if err == nil {
		err = push.Reserve(m.Shard)
	}
	var l *leaseSubscription
	if err == nil {
		l = m.leaseSubscription(r)
		if s := l.consumerOf(p); s != nil && s.started {
			err = proto.CodeInvalidRequest.Errorf("partition %d of topic %s is already in the subscription",
				p.Number, p.Topic.Name)
		} else if s != nil { // the client is retrying after a timeout
			s.end(false)
		}
	}
	if err != nil {
		m.Reject(r, err)
		return
	}
	q := p.queueFor(b.Group)
	q.workers.holders++
	s := &consumer{subscription: l, queue: q, member: b.Member, owner: b.Owner,
		timeout: int64(b.TimeoutMillis) * int64(time.Millisecond), holder: q.workers.holders,
		concurrency: int(min(b.Workers, core.QueueWindowMax)), older: q.workers.members[b.Member], share: b.Share,
		receivedEnd: b.ReceivedEnd}
	if s.bytesMax = queueGrantBytes; b.BytesMax > 0 {
		s.bytesMax = min(s.bytesMax, int64(b.BytesMax))
	}
	q.workers.members[b.Member] = s
	if l.Add(s, &q.workers.consumers); len(q.workers.consumers) == 1 {
		q.beginSearch()
	}
	q.pruneDeparted()
	if q.started() {
		s.start(r)
		return
	}
	pending := new(port.RequestTimeout)
	m.StartTimeout(pending, r)
	p.beginGroup(b, func(outcome offsetstate.Outcome, err *proto.Error) { s.groupBegun(pending, outcome, err) })
}

// beginGroup writes the entry that starts a group in the partition.
func (p *Partition) beginGroup(b *mail.Lease, done progress.WaiterFunc) {
	header := window.Header{Owner: b.Owner, Time: p.shard.StampMillis()}
	start := int64(max(b.Start, 0)) // ignored if the group already has an offset
	op := window.Op{Kind: window.Begin, Base: start, Next: start,
		Identity: p.queueIdentity(b.Group)}
	body := op.Append(header.Append(nil), 0)
	body = (&window.Op{Kind: window.MakeSparse, Next: int64(p.partitionCount())}).Append(body, start)
	w := progress.Write{Entry: offsetstate.Entry{Kind: offsetstate.Queue, Group: b.Group, Epoch: b.Owner, Queue: body}}
	w.Growth, w.WindowGrowth = p.Offsets.Table.QueueGrowth(b.Group)
	w.Waiter = done
	p.Offsets.Write(&w)
}

// queueIdentity returns an ID for a group's new window. It differs from the IDs of the group's
// earlier windows in this partition.
func (p *Partition) queueIdentity(group string) uint64 {
	h := fnv.New64a()
	_ = binary.Write(h, binary.LittleEndian, []int64{p.shard.Wall, p.shard.Now, int64(p.ID)})
	_, _ = h.Write([]byte(group))
	return h.Sum64()
}

// leasable returns an error if a member can't lease from the partition.
func (p *Partition) leasable(b *mail.Lease) *proto.Error {
	cs := p.Offsets
	known, _ := cs.Table.Get(b.Group)
	if b.Owner < known.Owner {
		return progress.StaleOwner(b.Group, p.Partition, b.Owner, known.Owner)
	}
	if cs.Table.Window(b.Group) != nil {
		return nil
	}
	if known.Offset < 0 && (b.Start < p.Replica.LogStartOffset() || b.Start > p.HighWatermark()) {
		return p.OutOfRange(b.Start)
	}
	if cs.Writes >= progress.WritesMax {
		return progress.ErrOverloaded
	}
	growth, windows := cs.Table.QueueGrowth(b.Group)
	held, room := cs.Table.Bytes()+cs.Growth, cs.Table.QueueRoom(cs.Growth)-cs.WindowGrowth
	if p.byName[b.Group] == nil && len(p.byName) >= core.QueuesPerPartitionMax {
		err := proto.CodeGroupFull.Errorf("partition %d of topic %s has reached its limit of %d queue groups: delete unused groups",
			p.Number, p.Topic.Name, len(p.byName))
		err.Limit = core.QueuesPerPartitionMax
		return err
	}
	if growth > 0 && held+growth > cs.Table.BytesMax() || windows > room {
		full := cs.Table.QueueBytes() + cs.WindowGrowth
		err := proto.CodeGroupFull.Errorf("partition %d of topic %s has no room for more group state: finish outstanding jobs, or delete unused groups. The offsets of %d groups use %d bytes, and the jobs of %d queue groups use %d bytes; the limits are %d and %d bytes",
			p.Number, p.Topic.Name, cs.Table.Groups(), held, cs.Table.Queues(), full,
			cs.Table.BytesMax(), full+room)
		err.Limit = uint64(full + room)
		return err
	}
	return p.ReserveState(ledger.Jobs, window.MemoryBytesMin, ledger.NewState.Holding(p.notedMemory))
}

// groupBegun starts the consumer once the group's first entry is durable, or ends it if that entry was lost.
func (s *consumer) groupBegun(pending *port.RequestTimeout, outcome offsetstate.Outcome, err *proto.Error) {
	q := s.queue
	switch held := q.partition.checkHeld(q.name); {
	case !pending.Finish(err): // the request has timed out or failed
	case held != nil:
		q.shard().Reject(&pending.Request, held)
	case outcome == offsetstate.Stale:
		q.shard().Reject(&pending.Request, progress.StaleOwner(q.name, q.partition.Partition, s.owner, q.header().Owner))
	default:
		core.Assert(outcome == offsetstate.Done, "a begin entry that was just encoded must apply cleanly")
		s.start(&pending.Request)
		return
	}
	s.end(false)
}

// start responds to the request and makes the consumer wait for records.
func (s *consumer) start(r *mail.Request) {
	p, m := s.queue.partition, s.queue.shard()
	// The consumer may have ended in the meantime, and its group may have been dropped.
	known, _ := p.Offsets.Table.Get(s.queue.name)
	m.Response = mail.Response{
		Kind: mail.ResponseLease, Conn: r.Conn, ID: r.ID, Partition: p.ID,
		LeaderEpoch: p.LeaderEpoch(), Offset: core.Offset(known.Offset), Timestamp: -1,
		LogStartOffset: p.Replica.LogStartOffset(), HighWatermark: p.StableOffset(),
		LogEndOffset: p.Replica.LogEndOffset(), Received: r.Received,
	}
	m.Send(r.Reactor)
	if !s.Ended {
		s.started = true
		s.queue.rollCall.workerSubscribed()
		s.markReady()
	}
}

// Unlease takes a partition off a lease subscription, or ends it. p is nil if the shard has no queues
// for the request's partition.
func (m *Shard) Unlease(r *mail.Request, p *Partition) {
	l := push.Lookup[*leaseSubscription](m.Shard, r)
	if l == nil {
		return
	}
	if r.Partition == 0 {
		_, l.graceful = r.Body.(mail.ReleaseLeases)
		l.End()
	} else if s := l.consumerOf(p); s != nil {
		s.end(false)
	}
	m.ReleaseConnection(l.Client)
}

// LeaseCredit adds credit to a lease subscription.
func (m *Shard) LeaseCredit(r *mail.Request) {
	if l := push.Lookup[*leaseSubscription](m.Shard, r); l != nil {
		l.Credit += int64(r.Records)
		l.announced = false
		l.Resume()
	}
}

// LeaseRecall returns unused credit to the reactor. If this shard has records to lease, it keeps
// the credit instead and uses it in this turn. If it gave the credit back, two shards that both
// have records could take the last credit from each other forever.
//
// It looks only at the consumers that have had to wait for credit. If another one has new records,
// it asks for credit when its group is served.
func (m *Shard) LeaseRecall(r *mail.Request) {
	m.Response = mail.Response{Kind: mail.ResponseLeaseCredit, Recalled: true, Conn: r.Conn, ID: r.ID,
		Partition: r.Partition, LeaderEpoch: -1, Offset: -1, Timestamp: -1, Received: r.Received}
	l := push.Lookup[*leaseSubscription](m.Shard, r)
	if l != nil {
		l.requestPermits()
	}
	if l != nil && (!l.CanDeliver() || !l.claimable()) {
		m.Response.Records, l.Credit = uint32(l.Credit), 0
		m.Response.More = l.claimable()
		if l.announced = m.Response.More; !l.announced {
			l.unparkAll() // otherwise no consumer would ask for credit when records arrive
			l.forgetUnparked()
		}
	}
	m.Send(r.Reactor)
}

// requestPermits asks the limiter, which enforces a group's limits across partitions, for delivery
// permits for each group that has none. While the shard waits for permits, it gives back the
// subscription's credit. It asks for credit again when the permits arrive.
func (l *leaseSubscription) requestPermits() {
	for _, list := range [...][]*consumer{l.parked, l.unparked} {
		for _, s := range list {
			if !s.Ended && s.queue.permitted() == 0 && s.claimable() {
				s.queue.requestPermits()
			}
		}
	}
}

func (l *leaseSubscription) claimable() bool {
	claimable := func(s *consumer) bool { return !s.Ended && s.claimable() }
	return slices.ContainsFunc(l.parked, claimable) || slices.ContainsFunc(l.unparked, claimable)
}

// announceMore tells the reactor that records are waiting but the subscription has no credit. It
// does not repeat the announcement.
func (l *leaseSubscription) announceMore() {
	if l.Ended() || l.announced || l.Credit > 0 {
		return
	}
	l.announced = true
	l.NewResponse(mail.ResponseLeaseCredit).More = true
	l.Send()
}

// Resume schedules the consumers that were parked because the subscription could not accept
// deliveries. Consumers that got no share of the previous credit go first. Otherwise the first
// partition would take all credit and starve the others for as long as it has records.
func (l *leaseSubscription) Resume() {
	if l.CanDeliver() {
		l.unparkAll()
	}
}

func (l *leaseSubscription) unparkAll() {
	if len(l.parked) == 0 {
		return
	}
	for _, s := range l.parked {
		if !s.served {
			s.markReady()
		}
	}
	for _, s := range l.parked {
		if s.served {
			s.served = false
			s.markReady()
		}
	}
	l.forgetUnparked()
	l.parked, l.unparked = l.unparked, l.parked
}

func (l *leaseSubscription) forgetUnparked() {
	clear(l.unparked)
	l.unparked = l.unparked[:0]
}

// park parks the consumer until its subscription can accept deliveries again.
func (s *consumer) park() {
	l := s.subscription
	s.waiting = false
	l.parked = append(l.purge(l.parked), s)
}

// purge removes ended consumers from a list once they outnumber the others. It also frees the capacity
// that the remaining partitions can't use.
func (l *leaseSubscription) purge(list []*consumer) []*consumer {
	if push.MostlyEnded(len(list), len(l.Partitions)) {
		list = slices.DeleteFunc(list, func(s *consumer) bool { return s.Ended })
	}
	if push.MostlyEnded(cap(list)/2, max(len(list), len(l.Partitions))) {
		list = append([]*consumer(nil), list...)
	}
	return list
}

func (s *consumer) markReady() {
	if !s.started || s.Ended {
		return
	}
	if !s.waiting {
		s.waiting = true
		s.queue.workers.ready.Push(s)
	}
	if !s.queue.finished() {
		s.queue.enqueue()
	}
}

// End removes the subscription from its connection and ends its leases.
func (l *leaseSubscription) End() {
	l.parked, l.unparked = nil, nil
	l.Subscription.End((*consumer).leave, &l.departed)
}

// leave ends the consumer and its leases, because its subscription has ended.
func (s *consumer) leave() {
	s.queue.retryLostAcks()
	if s.queue.partition.refreshSettings(); s.subscription.graceful {
		s.release()
	}
	if s.Ended {
		s.abandonLeases()
	} else {
		s.end(true)
	}
}

// finishLeaving ends a member's consumers whose subscriptions have ended. Otherwise a worker that has reconnected
// could extend a lease that its earlier subscription is about to abandon.
func (q *queueGroup) finishLeaving(member string) {
	for s := q.workers.members[member]; s != nil; s = s.older {
		if s.subscription.Ended() {
			s.leave()
		}
	}
}

// mustRelease reports whether a departed consumer is about to give its leases back.
func (s *consumer) mustRelease() bool {
	return s.subscription.graceful && s.leaseDeadline > s.queue.shard().Now
}

// gone reports whether the consumer has ended, or is about to because its subscription has.
func (s *consumer) gone() bool { return s.Ended || s.subscription.Ended() }

// fail ends the consumer and sends the client the error, unless the consumer continues on another shard.
func (s *consumer) fail(err *proto.Error) {
	if err != mail.ErrMoved {
		s.subscription.Reject(mail.ResponseLeased, s.queue.partition.ID, err)
	}
	s.end(false)
}

// end removes the consumer from its group and subscription. If abandon is set, its leases end too,
// and their attempts count.
func (s *consumer) end(abandon bool) {
	s.queue.workers.idleSince = s.queue.shard().Now
	q, l := s.queue, s.subscription
	if !l.Remove(s, &q.workers.consumers) {
		return
	}
	switch {
	case abandon:
		s.abandonLeases()
	case s.leaseDeadline > q.shard().Now && q.started():
		q.workers.departed, l.departed = append(q.workers.departed, s), append(l.departed, s)
		q.pruneDeparted()
	default:
		s.forget()
	}
	q.workers.ready.Purge(len(q.workers.consumers))
	l.parked, l.unparked = l.purge(l.parked), l.purge(l.unparked)
	if len(q.workers.consumers) == 0 {
		for _, v := range q.levels {
			if v.window.Shrink(); v.window.Size() == 0 {
				v.expiries = jobTimes{}
			}
		}
		if q.needsSweep() {
			q.armSweep(sweepInterval)
		}
	}
	q.release()
}

// abandonLeases ends the leases of a consumer, which may itself have ended earlier.
func (s *consumer) abandonLeases() {
	q := s.queue
	s.noteCrash()
	for _, v := range q.levels {
		marks := v.window.AbandonLeases(s.holder, q.shard().Now, q.attemptsMax(), q.backoff, int64(disconnectGrace))
		if !q.partition.Retired && !q.shard().Stopping {
			for _, op := range marks {
				v.window.Apply(&op, 0) // the job may be claimed again before the op is stored
				v.add(op)
			}
		}
		v.shortenBackoffs(0, v.window.High())
		q.arm()
	}
	s.forget()
	q.enqueue()
}

// forget drops a consumer that has no leases.
func (s *consumer) forget() {
	q, l := s.queue, s.subscription
	q.workers.departed, l.departed = s.removeFrom(q.workers.departed), s.removeFrom(l.departed)
	if q.workers.members[s.member] == s {
		if q.workers.members[s.member] = s.older; s.older == nil {
			delete(q.workers.members, s.member)
			q.workers.members = core.ShrinkSmallMap(q.workers.members, &q.workers.membersPeak)
		}
		return
	}
	for other := q.workers.members[s.member]; other != nil; other = other.older {
		if other.older == s {
			other.older = s.older
			return
		}
	}
}

// removeFrom removes the consumer from a list, if it is there. That takes constant time for the last entry.
func (s *consumer) removeFrom(list []*consumer) []*consumer {
	for i, other := range slices.Backward(list) {
		if other == s {
			return core.ShrinkSmallSlice(slices.Delete(list, i, i+1))
		}
	}
	return list
}

// pruneDeparted drops ended consumers whose leases have expired. It also drops those whose leases
// have all been settled. Finding them takes a scan of the whole window, so it looks for them only
// when q.workers.departed has doubled in size.
func (q *queueGroup) pruneDeparted() {
	var holders map[uint32]bool
	scan := len(q.workers.departed) >= q.workers.pruneAt
	if scan {
		holders = map[uint32]bool{}
		for _, v := range q.levels {
			v.window.AddHolders(holders)
		}
	}
	for i := len(q.workers.departed) - 1; i >= 0; i-- {
		s := q.workers.departed[i]
		if s.leaseDeadline <= q.shard().Now || scan && !holders[s.holder] {
			s.forget()
		}
	}
	if scan {
		q.workers.pruneAt = 2*len(q.workers.departed) + departedSlack
	}
}

// dropDeparted drops all ended consumers, once no leases remain.
func (q *queueGroup) dropDeparted() {
	for len(q.workers.departed) > 0 {
		q.workers.departed[len(q.workers.departed)-1].forget()
	}
}

// claimLimits returns the limits for a delivery to the consumer.
func (s *consumer) claimLimits(v *level, records int64) window.ClaimLimits {
	limits := v.claimLimits(records)
	limits.SkipAlone = true
	if s.concurrency > 0 {
		limits.Holder, limits.FinalAttemptsMax = s.holder, s.concurrency-s.finalAttempts
	}
	return limits
}

// claimable reports whether any record can be leased to the consumer now.
func (s *consumer) claimable() bool {
	return s.queue.claimable() && !s.isolated() && (s.hasOrdinaryJobs() || s.takesAlone() != nil)
}

func (s *consumer) claimableAt(v *level) bool {
	limits := s.claimLimits(v, 1)
	return v.window.Claimable(&limits)
}
