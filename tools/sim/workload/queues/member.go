package queues

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
)

// queueMember is a queue group member: it joins, leases from its assigned partitions, and settles
// records individually or not at all. It may sleep until its leases have expired and then continue
// as a zombie.
type queueMember struct {
	world   *Run
	group   *queueGroup
	conn    *client.Conn
	id      string
	session int64
	pace    int64
	timeout int64 // lease timeout; 0 uses the topic's
	sleeps  int64 // wake-up time

	epoch    int64 // membership epoch; 0 if not a member
	joining  bool
	beating  bool
	nextBeat int64
	applied  int64
	given    []assignedPartition // as assigned

	name      uint64                      // subscription ID; 0 if none
	as        string                      // the member's ID when it subscribed
	changing  bool                        // a LEASE is in flight
	has       map[*client.LedgerLog]int64 // the owner epoch under which it leases
	lengths   map[*client.LedgerLog]int64 // lease duration requested for each partition
	creditMax int64
	granted   []grant
	credit    int64 // total credit granted
	got       int64 // total records leased

	work     []*delivery
	settling int
	leaving  bool
	gone     bool
	ticking  bool
}

// assignedPartition is a partition that the member may lease from.
type assignedPartition struct {
	topic  [16]byte
	number uint32
	epoch  int64
}

// grant records that credit up to a total number of records was available from a given time.
type grant struct {
	upTo, at int64
}

// length returns the lease duration that the member currently requests.
func (m *queueMember) length(l *client.LedgerLog) int64 {
	if m.timeout > 0 {
		return m.timeout
	}
	return l.Topic.Queue.Timeout
}

func (m *queueMember) tick() {
	if m.ticking || m.gone {
		return
	}
	m.ticking = true
	m.world.After(m.world.Between(m.pace/2, m.pace), func() {
		m.ticking = false
		m.run()
	})
}

// run performs the actions that are due.
func (m *queueMember) run() {
	defer m.tick()
	w := m.world
	if m.gone || !m.conn.Open || w.Clock.Elapsed < m.sleeps {
		return
	}
	if m.epoch == 0 {
		switch {
		case m.joining:
		case m.leaving:
			m.vanish()
		case m.conn.HasRoom(512):
			m.join()
		}
		return
	}
	if m.leaving {
		m.sendLeave()
		return
	}
	if !m.beating && w.Clock.Elapsed >= m.nextBeat && m.conn.HasRoom(256) {
		m.beat()
	}
	m.subscribe()
	m.settle()
}

// cut handles a lost connection: leases are released, and requests in flight get no response.
func (m *queueMember) cut() {
	m.joining, m.beating, m.changing = false, false, false
	m.settling = 0
	m.forgetSubscription()
	r := m.world.Random
	// otherwise it would refer to a later delivery with the same attempt number
	late := slices.DeleteFunc(m.work, func(d *delivery) bool {
		return d.partition.log.Topic.Queue.Relaxed
	})
	m.work = nil
	if len(late) > 0 && r.IntN(3) == 0 { // unaware of the loss, it settles on the next connection
		m.work = late[:min(len(late), 5)]
	}
}

func (m *queueMember) forgetSubscription() {
	m.name, m.granted, m.credit, m.got = 0, nil, 0, 0
	clear(m.has)
	clear(m.lengths)
}

func (m *queueMember) join() {
	c := m.group
	m.joining = true
	request := &proto.JoinGroupRequest{
		Group: c.name, Kind: proto.GroupKindQueue, MemberID: m.id, ClientName: "sim",
		SessionTimeoutMs: uint32(m.session / 1e6), RebalanceTimeoutMs: uint32(m.session / 1e6),
		Topics: c.names,
	}
	m.conn.Request(request, func(response proto.Message, e *proto.Error) {
		m.joining = false
		if m.gone {
			return
		}
		if response == nil {
			if e != nil && !client.IsTransient(e) {
				c.fail("%s may not join: %v", m.id, e)
			}
			return
		}
		r := response.(*proto.JoinGroupResponse)
		m.world.Count(client.CountJoins)
		c.created = true
		m.epoch, m.applied = r.MemberEpoch, -1
		m.applyAssignment(&r.Assignment)
	})
}

func (m *queueMember) beat() {
	w, c := m.world, m.group
	m.beating = true
	epoch := m.epoch
	wait := w.Random.Int64N(m.session/3/1e6 + 1)
	m.conn.Request(&proto.HeartbeatRequest{Group: c.name, MemberID: m.id, MemberEpoch: epoch,
		Applied: m.applied, WaitMs: uint32(wait)}, func(response proto.Message, e *proto.Error) {
		m.beating = false
		if m.gone || m.epoch != epoch {
			return
		}
		m.nextBeat = w.Clock.Elapsed + w.Between(0, min(m.session/5, 300e6))
		switch {
		case response != nil:
			w.Count(client.CountBeats)
			if a := response.(*proto.HeartbeatResponse).Assignment; a != nil {
				m.applyAssignment(a)
			}
		case e == nil:
		case e.Code == proto.CodeUnknownMember || e.Code == proto.CodeStaleEpoch ||
			e.Code == proto.CodeUnknownGroup:
			m.epoch, m.applied = 0, -1
			m.id += "'"
			m.resubscribe()
			if len(m.id) > 50 {
				m.vanish()
			}
		case !client.IsTransient(e):
			c.fail("%s is told %v", m.id, e)
		}
	})
}

// applyAssignment applies an assignment.
func (m *queueMember) applyAssignment(a *proto.GroupAssignment) {
	if a.Version < m.applied {
		return
	}
	m.applied, m.given = a.Version, nil
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			m.given = append(m.given, assignedPartition{t.TopicID, p.Partition, p.OwnerEpoch})
		}
	}
}

// resubscribe ends the subscription, which releases its leases.
func (m *queueMember) resubscribe() {
	if m.name == 0 || m.changing || m.conn.Wire == nil {
		return
	}
	for _, d := range m.work {
		d.void = true
	}
	m.changing = true
	m.conn.Request(&proto.LeaseRequest{Subscription: m.name, Close: true},
		func(proto.Message, *proto.Error) {
			m.changing = false
		})
	m.forgetSubscription()
	// it still settles some of them
	m.work = m.work[:min(len(m.work), m.world.Random.IntN(3))]
}

// subscribe leases from the member's assigned partitions, and grants credit.
func (m *queueMember) subscribe() {
	w := m.world
	if m.name != 0 && m.as != m.id {
		m.resubscribe()
	}
	if m.changing || m.name != 0 && !m.conn.HasRoom(1024) {
		return
	}
	request := &proto.LeaseRequest{Subscription: m.name, AckTimeoutMs: uint32(m.timeout / 1e6)}
	var adding []*client.LedgerLog
	wanted := map[*client.LedgerLog]bool{}
	for _, g := range m.given {
		l := w.LogOf(g.topic, g.number)
		if l == nil || l.Topic.Deleted || l.Topic.Queue == nil || !l.Topic.Queue.Ready {
			continue
		}
		wanted[l] = true
		if epoch, ok := m.has[l]; ok && epoch == g.epoch {
			continue
		} else if ok {
			request.Remove = append(request.Remove,
				proto.TopicPartition{TopicID: g.topic, Partition: g.number})
			delete(m.has, l)
			continue // it is added with the next one
		}
		start := max(0, l.LogStart)
		request.Add = append(request.Add,
			proto.LeasePartition{TopicID: g.topic, Partition: g.number, LeaderEpoch: -1,
				OwnerEpoch: g.epoch, StartOffset: start})
		adding = append(adding, l)
		m.has[l], m.lengths[l] = g.epoch, m.length(l)
	}
	for _, t := range w.Topics { // in a deterministic order
		for _, l := range t.Logs {
			if _, ok := m.has[l]; ok && !wanted[l] {
				request.Remove = append(request.Remove,
					proto.TopicPartition{TopicID: l.Topic.ID, Partition: l.Number})
				delete(m.has, l)
			}
		}
	}
	if left := m.credit - m.got; left <= m.creditMax/2 && m.creditMax > 0 &&
		len(m.work) < 3*int(m.creditMax) {
		request.CreditRecords = uint32(m.creditMax - max(0, left))
	}
	if m.name == 0 && len(adding) == 0 ||
		m.name != 0 && len(request.Add) == 0 && len(request.Remove) == 0 &&
			request.CreditRecords == 0 || !m.conn.HasRoom(1024) {
		for _, l := range adding {
			delete(m.has, l)
		}
		return
	}
	if m.name == 0 {
		request.Group, request.MemberID, request.Remove = m.group.name, m.id, nil
	}
	for _, l := range adding {
		m.group.asked[l] = true
	}
	m.credit += int64(request.CreditRecords)
	m.granted = append(m.granted, grant{m.credit, w.Clock.Elapsed})
	m.changing = true
	first := m.name == 0
	name := m.conn.Request(request, func(response proto.Message, e *proto.Error) {
		if response == nil && e == nil {
			return
		}
		m.changing = false
		if e != nil {
			if !client.IsTransient(e) && e.Code != proto.CodeUnknownSubscription {
				m.group.fail("%s is told %v of a LEASE", m.id, e)
			}
			m.resubscribe()
			m.forgetSubscription()
			return
		}
		for i := range response.(*proto.LeaseResponse).Errors {
			m.notLeased(&response.(*proto.LeaseResponse).Errors[i])
		}
	})
	if first {
		m.name, m.as = name, m.id
	}
}

// notLeased handles a partition that refuses or stops leasing.
func (m *queueMember) notLeased(r *proto.PartitionError) {
	m.lostPartition(r.TopicID, r.Partition, &r.Error)
}

func (m *queueMember) lostPartition(topic [16]byte, number uint32, e *proto.Error) {
	w := m.world
	l := w.LogOf(topic, number)
	if l == nil {
		return
	}
	delete(m.has, l)
	w.Note("queue partition lost", l.Key(), int64(e.Code))
	switch e.Code {
	case proto.CodeOffsetOutOfRange:
		if e.Offsets == nil {
			l.Fail("OFFSET_OUT_OF_RANGE of a LEASE does not say which there are: %v", e)
			return
		}
		l.Bounds(e.Offsets.Earliest, -1, client.Guarantees{})
		m.group.of(l).passed = max(m.group.of(l).passed, e.Offsets.Earliest)
	case proto.CodeUnknownTopic:
		if !l.Topic.Deleted {
			l.Fail("the topic is not known any more: %v", e)
		}
	case proto.CodeStaleEpoch, proto.CodeUnknownGroup:
		// the group was reset or deleted; the next heartbeat shows which
		m.nextBeat = 0
	case proto.CodeCorruptRecord:
		l.Corrupt(e)
	case proto.CodeInvalidRequest, proto.CodeGroupKindMismatch:
		l.Fail("%s is told %v of a LEASE", m.id, e)
	}
}

// leased handles a LEASED push.
func (m *queueMember) leased(id uint64, p *proto.LeasedPush) {
	w := m.world
	if id != m.name {
		return // from an earlier subscription
	}
	l := w.LogOf(p.TopicID, p.Partition)
	if p.Error != nil {
		m.conn.SawError(p.Error)
		m.lostPartition(p.TopicID, p.Partition, p.Error)
		return
	}
	if l == nil {
		m.group.fail("%s is pushed something of topic %x partition %d", m.id, p.TopicID,
			p.Partition)
		return
	}
	if len(p.Leases) == 0 {
		m.group.fail("%s is pushed no leases", m.id)
		return
	}
	w.Note("leased", l.Key(), int64(len(p.Leases)), p.Leases[0].BaseOffset,
		int64(p.Leases[0].Attempt))
	s := m.group.of(l)
	contents := l.Contents(p.Batches)
	length := m.lengths[l]
	if int64(p.TimeoutMs)*1e6 > length {
		s.fail("%s has leases of %d ms, and asked for %d", m.id, p.TimeoutMs, length/1e6)
	}
	last := int64(-1)
	for _, r := range p.Leases {
		if r.BaseOffset < last || r.NextOffset <= r.BaseOffset {
			s.fail("%s is pushed ranges out of order: %v", m.id, p.Leases)
		}
		last = r.NextOffset
		for o := r.BaseOffset; o < r.NextOffset && w.Failed == nil; o++ {
			if m.got++; m.got > m.credit {
				s.fail("%s is leased %d records with credit for %d", m.id, m.got, m.credit)
				return
			}
			content := contents.At(o)
			if content == nil {
				s.fail("%s is leased record %d without its batch", m.id, o)
				return
			}
			if d := s.delivered(m, o, content, r.Attempt, m.since(m.got), length); d != nil {
				d.last = r.Last
				w.Count(client.CountLeased)
				m.work = append(m.work, d)
			}
		}
	}
	if l.Topic.Queue != nil && !l.Topic.Queue.Relaxed && !l.Topic.Shaky() {
		// its delivery count was written after it
		l.Written(proto.DurabilitySync, last)
	}
}

// since returns a lower bound on when the n-th record was leased.
func (m *queueMember) since(n int64) int64 {
	for len(m.granted) > 1 && m.granted[0].upTo < n {
		m.granted = m.granted[1:]
	}
	return m.granted[0].at
}

// poisoned reports whether the group never acks a record.
func (c *queueGroup) poisoned(d *delivery) bool {
	rules := d.partition.log.Topic.Queue
	return (d.job.offset+int64(d.partition.log.Number))%c.poison == 0 &&
		(rules.Limit > 0 || !c.world.Healed)
}

// decide chooses a record's outcome. It returns false if the record is still being processed.
func (m *queueMember) decide(d *delivery) (proto.Settlement, int64, bool) {
	r := m.world.Random
	if m.group.poisoned(d) {
		if m.world.Healed { // a full window would wait for all its deliveries
			return proto.SettlementReject, 0, true
		}
		if r.IntN(4) == 0 {
			return proto.SettlementNack, []int64{0, 0, 50e6, 300e6}[r.IntN(4)], true
		}
		return proto.SettlementNack, 0, r.IntN(3) == 0
	}
	if m.world.Healed {
		return proto.SettlementAck, 0, true
	}
	switch roll := r.IntN(40); {
	case roll < 24:
		return proto.SettlementAck, 0, true
	case roll < 27:
		return proto.SettlementNack, []int64{0, 0, 50e6, 300e6}[r.IntN(4)], true
	case roll == 27:
		return proto.SettlementReject, 0, true
	case roll < 30:
		return proto.SettlementExtend, []int64{0, 100e6, 1e9}[r.IntN(3)], true
	case roll == 30:
		return proto.SettlementRelease, 0, true
	case roll == 31:
		return proto.SettlementDecline, 0, true
	}
	return 0, 0, false
}

// settle sends the outcomes of some records of one partition.
func (m *queueMember) settle() {
	if len(m.work) == 0 || m.settling > 2 || !m.conn.HasRoom(4096) {
		return
	}
	w := m.world
	s := m.work[w.Random.IntN(len(m.work))].partition
	if s.log.Topic.Deleted {
		m.work = slices.DeleteFunc(m.work, func(d *delivery) bool { return d.partition == s })
		return
	}
	var mine []*delivery
	for _, d := range m.work {
		if d.partition == s && len(mine) < 60 {
			mine = append(mine, d)
		}
	}
	slices.SortStableFunc(mine, func(a, b *delivery) int {
		return int(a.job.offset - b.job.offset)
	})
	request := &proto.SettleRequest{Group: m.group.name, MemberID: m.id, TopicID: s.log.Topic.ID,
		Partition: s.log.Number, Deferrable: len(mine)%2 == 1} // about half of the requests
	var outcomes []*settling
	done := map[*delivery]bool{}
	last := int64(-1)
	for _, d := range mine {
		settled, delay, decided := m.decide(d)
		if !decided || d.job.offset < last {
			continue
		}
		last = d.job.offset + 1
		n := len(outcomes)
		if n > 0 {
			o, r := outcomes[n-1], &request.Ranges[n-1]
			if r.NextOffset == d.job.offset && r.Attempt == d.attempt && o.settled == settled &&
				o.delay == delay {
				r.NextOffset++
				o.deliveries = append(o.deliveries, d)
				done[d] = settled != proto.SettlementExtend
				continue
			}
		}
		outcomes = append(outcomes, &settling{deliveries: []*delivery{d}, settled: settled,
			delay: delay, life: m.conn.Node.Life})
		request.Ranges = append(request.Ranges, proto.SettledRange{
			BaseOffset: d.job.offset, NextOffset: d.job.offset + 1, Attempt: d.attempt,
			Outcome: settled, DelayMs: uint32(delay / 1e6),
		})
		done[d] = settled != proto.SettlementExtend
	}
	if len(outcomes) == 0 {
		return
	}
	m.work = slices.DeleteFunc(m.work, func(d *delivery) bool { return done[d] })
	for _, o := range outcomes {
		o.sends(w.Clock.Elapsed)
	}
	m.settling++
	m.conn.Request(request, func(response proto.Message, e *proto.Error) {
		if response == nil {
			if e != nil {
				m.settling = max(0, m.settling-1)
				m.unsettled(s, e)
			}
			return
		}
		m.settling = max(0, m.settling-1)
		r := response.(*proto.SettleResponse)
		if len(r.Ranges) != len(outcomes) {
			s.fail("%d ranges are answered with %d", len(outcomes), len(r.Ranges))
			return
		}
		for i := range r.Ranges {
			switch code := r.Ranges[i].Error.Code; code {
			case proto.CodeNone, proto.CodeLeaseLost:
				w.Note("settled", s.log.Key(), request.Ranges[i].BaseOffset,
					int64(outcomes[i].settled), int64(r.Ranges[i].Settled))
				w.Counts[client.CountSettled] += int(r.Ranges[i].Settled)
				outcomes[i].responded(r.Ranges[i].Settled, code == proto.CodeLeaseLost)
			default:
				s.fail("a range of an outcome is told %v", &r.Ranges[i].Error)
			}
		}
	})
}

// unsettled handles a SETTLE that was rejected as a whole.
func (m *queueMember) unsettled(s *partitionState, e *proto.Error) {
	switch {
	case client.IsTransient(e) || e.Code == proto.CodeUnknownGroup || e.Code == proto.CodeStaleEpoch:
	case e.Code == proto.CodeUnknownTopic && s.log.Topic.Deleted:
	default:
		s.fail("an outcome is told %v", e)
	}
}

// calm stops the member from misbehaving.
func (m *queueMember) calm() {
	m.session, m.pace, m.sleeps, m.timeout = 20e9, 10e6, 0, 2e9 // it settles every delivery in time
	m.creditMax = 40
	if m.conn.Wire != nil {
		m.conn.Wire.Resume()
	}
}

// leave leaves the group gracefully.
func (m *queueMember) leave() {
	m.leaving = true
	if m.epoch == 0 && !m.joining {
		m.vanish()
	}
}

func (m *queueMember) sendLeave() {
	if m.beating || !m.conn.HasRoom(256) {
		return
	}
	m.beating = true
	m.conn.Request(&proto.LeaveGroupRequest{Group: m.group.name, MemberID: m.id, MemberEpoch: m.epoch},
		func(response proto.Message, e *proto.Error) {
			m.beating = false
			if response != nil || e != nil && !client.IsTransient(e) {
				m.vanish()
			}
		})
}

// vanish simulates a process that exits without leaving the group.
func (m *queueMember) vanish() {
	if m.gone {
		return
	}
	m.gone = true
	if i := slices.Index(m.group.members, m); i >= 0 {
		m.group.members = slices.Delete(m.group.members, i, i+1)
	}
	m.conn.Close()
}
