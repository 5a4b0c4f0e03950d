package queue

import (
	"maps"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/group"
	"github.com/pulsemq/pulsemq/shard/group/cursor"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/push"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// leaseSubscription is this shard's part of one lease subscription. Its credit is counted in
// records.
//
// Invariant: each of its shares that has begun is ready in its group's round, or is resting; the
// latter are none while it is able.
type leaseSubscription struct {
	push.Subscription[*leaseShare]
	left []*leaseShare // that have ended, and may have leases out
	// that do not wait for records, because it is not able; some may have ended
	resting   []*leaseShare
	announced bool // that there are records and no credit
}

// leaseShare is a member's lease subscription to one partition, and whose the leases are that came
// of it.
type leaseShare struct {
	push.Share
	subscription *leaseSubscription
	queue        *queueGroup
	member       string
	owner        int64
	timeout      int64 // of leases, nanoseconds; 0 the topic's
	holder       uint32
	bytesMax     int64 // of a delivery
	workers      int   // on how many records the member works at a time; 0 unknown
	// records on their last delivery that are claimed for it, and not leased yet
	last    int
	until   int64       // no lease of it lasts longer; monotonic
	older   *leaseShare // of the same member
	begun   bool        // its group has a window
	waiting bool        // in queue.ready
	served  bool        // has had a delivery since it waits
}

// PartitionID says which partition it is.
func (s *leaseShare) PartitionID() core.PartitionID { return s.queue.partition.ID }

// leaseSubscription finds or makes the lease subscription that a request names.
func (m *Shard) leaseSubscription(r *mail.Request) (*leaseSubscription, *proto.Error) {
	client := m.Connection(r)
	return port.FindSubscription(client, r.ID, func() *leaseSubscription {
		l := &leaseSubscription{}
		l.Begin(m.Shard, client, r, l, grantsPerSubscriptionMax)
		return l
	})
}

// Lease adds a partition to a lease subscription; where the group has not begun it begins.
func (p *Partition) Lease(r *mail.Request) {
	m, b := p.shard, r.Body.(*mail.Lease)
	err := p.leasable(b)
	var l *leaseSubscription
	if err == nil {
		l, err = m.leaseSubscription(r)
	}
	if err == nil {
		if s := l.Find(p.ID, nil); s != nil && s.begun {
			err = proto.CodeInvalidRequest.Errorf("partition %d of topic %s is already in the subscription",
				p.Number, p.Topic.Name)
		} else if s != nil { // the client was told that it took too long, and tries again
			s.end(false)
		}
	}
	if err != nil {
		m.Refuse(r, err)
		return
	}
	q := p.queueFor(b.Group)
	q.holders++
	s := &leaseShare{subscription: l, queue: q, member: b.Member, owner: b.Owner,
		timeout: int64(b.TimeoutMillis) * int64(time.Millisecond), holder: q.holders,
		workers: int(min(b.Workers, core.QueueWindowMax)), older: q.members[b.Member]}
	if s.bytesMax = queueGrantBytes; b.BytesMax > 0 {
		s.bytesMax = min(s.bytesMax, int64(b.BytesMax))
	}
	q.members[b.Member] = s
	if l.Join(s, &q.shares); len(q.shares) == 1 {
		q.beginSearch()
	}
	q.forgetLeft()
	if q.begun() {
		s.start(r)
		return
	}
	head := window.Head{Owner: b.Owner, Time: m.StampMillis()}
	start := int64(max(b.Start, 0)) // it is not looked at when the group was set before it begins
	op := window.Op{Kind: window.Begin, Base: start, Next: start,
		Identity: p.queueIdentity(b.Group)}
	w := &queueBegin{share: s,
		CursorWrite: group.CursorWrite{Entry: cursor.Entry{Kind: cursor.Queue,
			Group: b.Group, Epoch: b.Owner, Queue: op.Append(head.Append(nil), 0)}}}
	w.Waiter = w
	w.Growth, w.Windows = p.Cursors.Table.QueueGrowth(b.Group)
	m.Await(&w.RequestTimeout, r)
	p.Cursors.Write(&w.CursorWrite)
}

// queueIdentity is a number that no window of the group in this partition had before.
func (p *Partition) queueIdentity(group string) uint64 {
	const prime = 1_099_511_628_211
	h := uint64(14_695_981_039_346_656_037)
	for _, part := range []uint64{uint64(p.shard.Wall), uint64(p.shard.Now), uint64(p.ID)} {
		for range 8 {
			h, part = (h^part&0xff)*prime, part>>8
		}
	}
	for i := range len(group) {
		h = (h ^ uint64(group[i])) * prime
	}
	return h
}

// leasable says why a member cannot lease from the partition.
func (p *Partition) leasable(b *mail.Lease) *proto.Error {
	cs := p.Cursors
	known, _ := cs.Table.Get(b.Group)
	if b.Owner < known.Owner {
		return group.StaleOwner(b.Group, p.Partition, b.Owner, known.Owner)
	}
	if cs.Table.Window(b.Group) != nil {
		return nil
	}
	if known.Offset < 0 && (b.Start < p.Replica.LogStartOffset() || b.Start > p.HighWatermark()) {
		return p.OutOfRange(b.Start)
	}
	if cs.Writes >= group.CursorWritesMax {
		return group.ErrOverloadedCursor
	}
	growth, windows := cs.Table.QueueGrowth(b.Group)
	held, full := cs.Table.Bytes()+cs.Growth, cs.Table.QueueBytes()+cs.Windows
	if p.byName[b.Group] == nil && len(p.byName) >= core.QueuesPerPartitionMax {
		err := proto.CodeGroupFull.Errorf("partition %d of topic %s has reached its limit of %d queue groups: delete unused groups",
			p.Number, p.Topic.Name, len(p.byName))
		err.Limit = core.QueuesPerPartitionMax
		return err
	}
	if growth > 0 && held+growth > core.CursorBytesMax ||
		full+windows > core.QueueBytesMax-core.QueueTextBytesMax-core.QueuePlacesBytesMax {
		err := proto.CodeGroupFull.Errorf("partition %d of topic %s has no room for more group state: %d groups use %d bytes, and the jobs tracked by its %d queue groups use %d bytes (the limits are %d and %d); finish outstanding jobs, or delete unused groups",
			p.Number, p.Topic.Name, cs.Table.Groups(), held, cs.Table.Queues(), full,
			core.CursorBytesMax, core.QueueBytesMax-core.QueueTextBytesMax-core.QueuePlacesBytesMax)
		err.Limit = core.QueueBytesMax - core.QueueTextBytesMax - core.QueuePlacesBytesMax
		return err
	}
	return nil
}

// queueBegin is the entry that begins a group in a partition, for the member that came first.
type queueBegin struct {
	group.CursorWrite
	port.RequestTimeout
	share *leaseShare
}

// Written goes on when the group's begin is durable.
func (b *queueBegin) Written(_ *group.CursorWrite, outcome cursor.Outcome) {
	s, q, m := b.share, b.share.queue, b.share.queue.shard()
	switch {
	case !b.Stop(): // the client was told that nothing came of it
		s.end(false)
	case outcome == cursor.Stale:
		now, _ := q.partition.Cursors.Table.Get(q.name)
		m.Refuse(&b.Request, group.StaleOwner(q.name, q.partition.Partition, s.owner, now.Owner))
		s.end(false)
	default:
		core.Assert(outcome == cursor.Done, "a begin entry that was just encoded must apply cleanly")
		s.start(&b.Request)
	}
}

// Failed answers when the begin is lost.
func (b *queueBegin) Failed(_ *group.CursorWrite, err *proto.Error) {
	if b.Stop() {
		b.share.queue.shard().Refuse(&b.Request, err)
	}
	b.share.end(false)
}

// start answers, and lets the share wait for records.
func (s *leaseShare) start(r *mail.Request) {
	p, m := s.queue.partition, s.queue.shard()
	// the share may have ended meanwhile, and its group been let go
	known, _ := p.Cursors.Table.Get(s.queue.name)
	m.Answer = mail.Answer{
		Kind: mail.AnswerLease, Conn: r.Conn, ID: r.ID, Partition: p.ID,
		LeaderEpoch: p.LeaderEpoch(), Offset: core.Offset(known.Offset), Timestamp: -1,
		LogStartOffset: p.Replica.LogStartOffset(), HighWatermark: p.HighWatermark(),
		LogEndOffset: p.Replica.LogEndOffset(), Received: r.Received,
	}
	m.Send(r.Reactor)
	if !s.Ended {
		s.begun = true
		s.offer()
	}
}

// Unlease takes a partition off a lease subscription, or ends it.
func (m *Shard) Unlease(r *mail.Request) {
	l := push.Known[*leaseSubscription](m.Shard, r)
	if l == nil {
		return
	}
	if _, graceful := r.Body.(mail.ReleaseLeases); graceful {
		for _, s := range slices.Concat(l.Shares, l.left) {
			s.release()
		}
	}
	if r.Partition == 0 {
		l.End()
	} else if s := l.Find(r.Partition, nil); s != nil {
		s.end(false)
	}
	m.Release(l.Client)
}

// LeaseCredit lets a lease subscription have more.
func (m *Shard) LeaseCredit(r *mail.Request) {
	if l := push.Known[*leaseSubscription](m.Shard, r); l != nil {
		l.Credit += int64(r.Records)
		l.announced = false
		l.Resume()
	}
}

// LeaseRecall gives back the credit that is not in use. What can be leased is leased in this turn:
// else two shards with records could take the last credit from each other for ever.
func (m *Shard) LeaseRecall(r *mail.Request) {
	m.Answer = mail.Answer{Kind: mail.AnswerLeaseCredit, Recalled: true, Conn: r.Conn, ID: r.ID,
		Partition: r.Partition, LeaderEpoch: -1, Offset: -1, Timestamp: -1, Received: r.Received}
	l := push.Known[*leaseSubscription](m.Shard, r)
	if l != nil {
		l.wantPermits()
	}
	if l != nil && (!l.Able() || !l.claimable()) {
		m.Answer.Records, l.Credit = uint32(l.Credit), 0
		m.Answer.More = l.claimable()
		if l.announced = m.Answer.More; !l.announced {
			l.offerResting() // or nobody would ask for credit when there are records again
		}
	}
	m.Send(r.Reactor)
}

// wantPermits has them asked for where they lack. The credit does not wait for them: it is asked
// for again when they are there.
func (l *leaseSubscription) wantPermits() {
	for _, s := range l.Shares {
		if s.begun && s.queue.permitted() == 0 && s.claimable() {
			s.queue.wantPermits()
		}
	}
}

func (l *leaseSubscription) claimable() bool {
	return slices.ContainsFunc(l.Shares, func(s *leaseShare) bool {
		return s.begun && s.claimable()
	})
}

// announceMore tells the reactor once that there are records and no credit.
func (l *leaseSubscription) announceMore() {
	if l.Ended() || l.announced || l.Credit > 0 {
		return
	}
	l.announced = true
	l.Answer(mail.AnswerLeaseCredit).More = true
	l.Send()
}

// Resume lets the shares that rest wait for records again. Those that got nothing of the last
// credit go first: else the partition that was first would take each credit, and the others would
// wait for as long as it has records.
func (l *leaseSubscription) Resume() {
	if l.Able() {
		l.offerResting()
	}
}

func (l *leaseSubscription) offerResting() {
	for _, s := range l.resting {
		if !s.served {
			s.offer()
		}
	}
	for _, s := range l.resting {
		if s.served {
			s.served = false
			s.offer()
		}
	}
	clear(l.resting)
	l.resting = l.resting[:0]
}

// rest has the share wait no more, until its subscription is able.
func (s *leaseShare) rest() {
	l := s.subscription
	s.waiting = false
	if push.Crowded(len(l.resting), len(l.Shares)) {
		l.resting = slices.DeleteFunc(l.resting, func(other *leaseShare) bool {
			return other.Ended
		})
	}
	l.resting = append(l.resting, s)
}

func (s *leaseShare) offer() {
	if !s.begun || s.Ended {
		return
	}
	if !s.waiting {
		s.waiting = true
		s.queue.ready.Push(s)
	}
	s.queue.enqueue()
}

// End takes the subscription off its connection, and gives back what it has leased.
func (l *leaseSubscription) End() {
	l.Subscription.End(func(s *leaseShare) { s.end(true) })
	for len(l.left) > 0 {
		l.left[len(l.left)-1].giveBack()
	}
}

// fail tells the client why no more of the partition will come.
func (s *leaseShare) fail(err *proto.Error) {
	s.subscription.Refuse(mail.AnswerLeased, s.queue.partition.ID, err)
	s.end(false)
}

// end takes the share off its group and its subscription; back: its leases are given back, and the
// deliveries count.
func (s *leaseShare) end(back bool) {
	q, l := s.queue, s.subscription
	if !l.Leave(s, &q.shares) {
		return
	}
	switch {
	case back:
		s.giveBack()
	case s.until > q.shard().Now && q.begun():
		q.left, l.left = append(q.left, s), append(l.left, s)
		q.forgetLeft()
	default:
		s.forget()
	}
	q.ready.Purge(len(q.shares))
	if len(q.shares) == 0 {
		for _, v := range q.levels {
			if v.window.Rest(); v.window.Records() == 0 {
				v.expiries = jobExpiries{}
			}
		}
	}
	q.release()
}

// giveBack ends the leases of a share, or of one that has ended before.
func (s *leaseShare) giveBack() {
	q := s.queue
	for _, v := range q.levels {
		v.window.Leave(s.holder, q.shard().Now, q.attemptsMax(), q.rest, int64(queueGrace))
		q.arm()
	}
	s.forget()
	q.enqueue()
}

// forget lets go of a share that has no leases.
func (s *leaseShare) forget() {
	q, l := s.queue, s.subscription
	same := func(other *leaseShare) bool { return other == s }
	q.left, l.left = slices.DeleteFunc(q.left, same), slices.DeleteFunc(l.left, same)
	if q.members[s.member] == s {
		if q.members[s.member] = s.older; s.older == nil {
			delete(q.members, s.member)
		}
		return
	}
	for other := q.members[s.member]; other != nil; other = other.older {
		if other.older == s {
			other.older = s.older
			return
		}
	}
}

// forgetLeft lets go of shares that have ended and whose leases are over. Those whose leases were
// all settled are looked for when there are twice as many as the last time: it takes a look at the
// whole window.
func (q *queueGroup) forgetLeft() {
	var holders map[uint32]struct{}
	looks := len(q.left) >= q.leftLook
	if looks {
		holders = map[uint32]struct{}{}
		for _, v := range q.levels {
			maps.Copy(holders, v.window.Holders())
		}
	}
	for i := len(q.left) - 1; i >= 0; i-- {
		s := q.left[i]
		_, holds := holders[s.holder]
		if s.until <= q.shard().Now || looks && !holds {
			s.forget()
		}
	}
	if looks {
		q.leftLook = 2*len(q.left) + leftSpare
	}
}

// forgetAll lets go of all that have ended: nothing is leased any more.
func (q *queueGroup) forgetAll() {
	for len(q.left) > 0 {
		q.left[len(q.left)-1].forget()
	}
}

// claimLimits is what a delivery to the share may take at most.
func (s *leaseShare) claimLimits(v *level, records int64) window.ClaimLimits {
	limits := v.claimLimits(records)
	if s.workers > 0 {
		limits.Holder, limits.LastMax = s.holder, s.workers-s.last
	}
	return limits
}

// claimable says whether there is something to lease to the share.
func (s *leaseShare) claimable() bool {
	return s.queue.claimable() && slices.ContainsFunc(s.queue.levels, s.claimableAt)
}

func (s *leaseShare) claimableAt(v *level) bool {
	limits := s.claimLimits(v, 1)
	return v.window.Claimable(&limits)
}
