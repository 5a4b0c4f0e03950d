package queues

import (
	"math"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// partitionState is the clients' view of a queue group in one partition. A record's deliveries are ordered
// by attempt, and by node life across crashes. Times matter only when a member is certain to hold a
// lease.
type partitionState struct {
	group   *queueGroup
	log     *client.LedgerLog
	records map[int64]*jobState
	low     int64 // the highest low offset reported

	// Anything granted or sent before since is ignored. A seek or group deletion resets the state,
	// and checks are suspended while one is in flight.
	since  int64
	eras   int   // number of resets
	passed int64 // a seek may have skipped anything below this
}

// jobState tracks the deliveries and outcome of one record.
type jobState struct {
	offset     int64
	content    *client.Batch // the batch that it came in
	deliveries []*delivery

	acks, rejects int // sent and not rejected by the broker
	nacks         client.Nacks
	ended         bool
	endAttempt    uint32 // the attempt in which it ended
	endLife       int
	ackedBy       *delivery
	nackAttempt   uint32 // the attempt of the last confirmed NACK
	notBefore     int64  // earliest redelivery after that NACK
	nackLife      int    // the process that got it
	deadLetters   int    // dead letters found for it
}

// delivery is a record sent to a member.
type delivery struct {
	member      *queueMember
	partition   *partitionState
	job         *jobState
	attempt     uint32
	last        bool  // the broker said that a nack would end the job
	from        int64 // earliest possible start of the lease
	arrived     int64
	length      int64 // lease duration
	until       int64 // earliest lease expiry, while the connection lasts
	wire        *world.Wire
	id          string    // the member ID used for the lease
	life        int       // the life of the node that sent it
	outcomeSent bool      // an outcome was sent
	extension   *settling // the last one that was sent
	release     bool      // that outcome was a release
	void        bool      // not a valid lease: it arrived late or has ended
}

func (s *partitionState) fail(format string, args ...any) {
	s.log.Fail("queue group %s: "+format, append([]any{s.group.name}, args...)...)
}

// doubt suspends the checks until trust is called, and discards the tracked state.
func (s *partitionState) doubt() {
	s.eras++
	s.since = math.MaxInt64
	s.low = -1
	for _, p := range s.records { // keep the acks, which the audit still needs
		p.ended, p.ackedBy, p.nackAttempt, p.notBefore = false, nil, 0, 0
		for _, d := range p.deliveries {
			d.void = true
		}
		p.deliveries, p.nacks = nil, client.Nacks{Sent: p.nacks.Sent}
	}
}

// trust resumes the checks for everything granted or sent from now on.
func (s *partitionState) trust() { s.since = s.group.world.Clock.Elapsed }

// sure reports whether the broker is certain to have the lease now, with no outcome.
func (d *delivery) sure() bool { return !d.outcomeSent && d.lasts() }

// lasts reports whether the lease is certainly still valid, ignoring any outcome sent.
func (d *delivery) lasts() bool {
	w, l, n := d.partition.group.world, d.partition.log, d.member.conn.Node
	return !d.void && d.from > d.partition.since && w.Clock.Elapsed < d.until &&
		d.id == d.member.id && d.wire != nil && d.wire == d.member.conn.Wire && !d.wire.Closed &&
		!d.wire.UpEnded &&
		d.life == n.Life && n.State == world.NodeUp && (w.Healed || !l.Topic.Shaky()) &&
		!l.Topic.Deleted && d.job.offset >= l.History.TrimAsked && !l.Topic.Expires
}

// of returns a record's passage. The record at an offset may have been lost and replaced.
func (s *partitionState) of(offset int64, content *client.Batch) *jobState {
	p := s.records[offset]
	if p == nil || p.content != content && content != nil && p.content != nil {
		p = &jobState{offset: offset}
		s.records[offset] = p
	}
	if content != nil {
		p.content = content
	}
	return p
}

// delivered checks a record sent to a member. It returns nil if the delivery cannot be checked.
func (s *partitionState) delivered(m *queueMember, offset int64, content *client.Batch, attempt uint32, from,
	length int64) *delivery {
	now := s.group.world.Clock.Elapsed
	rules := s.log.Topic.Queue
	p := s.of(offset, content)
	nacks := p.nacks
	if from <= s.since { // the confirmed nacks may follow a seek that this delivery predates
		nacks = client.Nacks{Sent: nacks.Sent}
	}
	if limit := rules.Limit + nacks.Extra(attempt); attempt < 1 || rules.Limit > 0 && attempt > limit {
		s.fail("record %d is delivered for the %d. time, and %d times are allowed", offset, attempt,
			limit)
		return nil
	}
	d := &delivery{member: m, partition: s, job: p, attempt: attempt, from: from, arrived: now,
		length: length, until: from + length, wire: m.conn.Wire, id: m.as}
	if d.wire != nil {
		d.life = d.wire.Life
	}
	if from <= s.since { // it may predate a seek
		return d
	}
	if p.ended && d.after(p.endAttempt, p.endLife) {
		what := "its end was acknowledged"
		if p.ackedBy != nil {
			what = p.ackedBy.member.id + " has acked it"
		}
		s.fail("record %d is delivered to %s in attempt %d, and %s in attempt %d", offset, m.id,
			attempt, what, p.endAttempt)
		return d
	}
	notBefore := p.notBefore
	if d.life != p.nackLife && m.conn.Node != nil && m.conn.Node.Skew != 0 {
		notBefore -= s.group.world.ClockSlack // only the wall clock can measure downtime, and it was moved
	}
	if attempt > p.nackAttempt && now < notBefore && !s.group.world.Plan.ClockJumps &&
		!s.group.world.Plan.ClockWrong {
		s.fail("record %d is delivered to %s in attempt %d %d us before its delay is over", offset,
			m.id, attempt, (p.notBefore-now)/1000)
		return d
	}
	again, released := 0, 0
	for _, o := range p.deliveries {
		if o.attempt == attempt && (!rules.Relaxed || o.life == d.life) {
			again++
			if o.release {
				released++
			}
		}
		switch {
		case !d.after(o.attempt, o.life): // this delivery arrived late
			d.void = true
		case o.sure():
			s.fail("record %d is delivered to %s in attempt %d, and %s has had it in attempt %d since %d us and for %d more",
				offset, m.id, attempt, o.member.id, o.attempt, (now-o.arrived)/1000,
				(o.until-now)/1000)
			return d
		default:
			o.void = true
		}
	}
	if again > released {
		s.fail("record %d is delivered to %s in attempt %d, which it has had", offset, m.id,
			attempt)
	}
	p.deliveries = append(p.deliveries, d)
	return d
}

// after reports whether d was granted after a delivery with the given attempt and life.
func (d *delivery) after(attempt uint32, life int) bool {
	return d.life > life || d.life == life && d.attempt >= attempt
}

// settling is one range of a SETTLE that was sent.
type settling struct {
	deliveries []*delivery // one for each record of the range, in order
	settled    proto.Settlement
	delay      int64 // nanoseconds
	sent       int64
	life       int    // the life of the node that it was sent to
	sure       []bool // whether each lease was certainly valid at send time
}

// sends records that an outcome is in flight.
func (o *settling) sends(now int64) {
	o.sent = now
	for _, d := range o.deliveries {
		o.sure = append(o.sure, d.sure())
		switch o.settled {
		case proto.SettlementAck:
			d.job.acks++
		case proto.SettlementReject:
			d.job.rejects++
		case proto.SettlementNack:
			d.job.nacks.Sent = true
		case proto.SettlementRelease, proto.SettlementDecline:
			d.release = true
		case proto.SettlementExtend:
			d.until, d.extension = min(d.until, now+o.length(d)), o // the new lease may be shorter
			continue
		}
		d.outcomeSent = true
	}
}

// length returns the lease duration after an EXTEND.
func (o *settling) length(d *delivery) int64 {
	if o.delay > 0 {
		return o.delay
	}
	return d.length
}

// responded handles the broker's response: all outcomes took effect, none did, or it is unknown
// which.
func (o *settling) responded(records uint32, lost bool) {
	if int(records) > len(o.deliveries) || lost == (int(records) == len(o.deliveries)) {
		o.deliveries[0].partition.fail("an outcome for %d records is answered with %d that took effect, lost %v",
			len(o.deliveries), records, lost)
		return
	}
	for i, d := range o.deliveries {
		switch {
		case !lost:
			o.took(d)
		case records == 0:
			o.rejected(d, o.sure[i])
		}
	}
}

// took records that an outcome took effect for a record.
func (o *settling) took(d *delivery) {
	s, p := d.partition, d.job
	if d.from <= s.since || o.sent <= s.since {
		return
	}
	rules := s.log.Topic.Queue
	// a record not redelivered since still belongs to the member
	for _, other := range p.deliveries {
		if other.life == d.life && other.attempt > d.attempt && other.arrived < o.sent &&
			!other.release {
			s.fail("record %d is settled by %s in attempt %d, and %s had got it in attempt %d before",
				p.offset, d.member.id, d.attempt, other.member.id, other.attempt)
		}
	}
	ends := o.settled == proto.SettlementAck || o.settled == proto.SettlementReject ||
		o.settled == proto.SettlementNack && rules.Limit > 0 &&
			(d.last && o.life == d.life || d.attempt >= rules.Limit+p.nacks.Extra(d.attempt))
	if p.ended && (ends || d.life == p.endLife && d.attempt > p.endAttempt || d.life > p.endLife) {
		s.fail("%v by %s in attempt %d takes effect for record %d, which had ended in attempt %d",
			o.settled, d.member.id, d.attempt, p.offset, p.endAttempt)
	}
	switch o.settled {
	case proto.SettlementAck:
		p.ackedBy = d
	case proto.SettlementNack:
		p.nacks.Confirm(d.attempt)
		p.nackAttempt = max(p.nackAttempt, d.attempt)
		if due := o.sent + o.delay; due >= p.notBefore {
			p.notBefore, p.nackLife = due, o.life
		}
	case proto.SettlementExtend:
		if d.extension == o { // otherwise a later EXTEND sets the duration
			d.until = max(d.until, o.sent+o.length(d))
		}
	}
	if ends {
		p.ended, p.endAttempt, p.endLife = true, d.attempt, d.life
	}
}

// rejected handles an outcome rejected because the member no longer held the lease.
func (o *settling) rejected(d *delivery, sure bool) {
	s, p := d.partition, d.job
	switch o.settled {
	case proto.SettlementAck:
		p.acks--
	case proto.SettlementReject:
		p.rejects--
	}
	if sure && d.lasts() {
		s.fail("%s has lost its lease of record %d in attempt %d, which lasts for %d us more",
			d.member.id, p.offset, d.attempt, (d.until-s.group.world.Clock.Elapsed)/1000)
	}
	d.void = true
}

// snapshot is a snapshot of the known state when a request was sent.
type snapshot struct {
	low  int64
	eras int
	logs client.Guarantees
}

func (s *partitionState) snapshot() snapshot { return snapshot{s.low, s.eras, s.log.Guaranteed()} }

// observeLow checks the low offset in a response.
func (s *partitionState) observeLow(low int64, then snapshot) {
	if s.eras != then.eras || s.since == math.MaxInt64 {
		return
	}
	if low < then.low {
		s.fail("the low offset is %d and was %d", low, then.low)
	}
	for o := max(then.low, s.log.LogStart, 0); o < low; o++ {
		p := s.records[o]
		if p == nil {
			continue
		}
		for _, d := range p.deliveries {
			if d.sure() {
				s.fail("the low offset is %d, and %s has record %d", low, d.member.id, o)
			}
		}
	}
	s.low = max(s.low, low)
}

// described checks the broker's description of the partition.
func (s *partitionState) described(r *proto.QueuePartition, then snapshot) {
	s.log.Bounds(-1, r.HighWatermark, then.logs)
	// The window has the jobs in flight. Those that wait for a retry or for dead-lettering are outside it.
	if r.HighOffset < r.LowOffset || r.Leased > r.WindowRecords ||
		max(r.WindowRecords, r.Leased+r.Delayed+r.Dying) > uint64(r.HighOffset-r.LowOffset) {
		s.fail("it is described with a window from %d to %d of %d records: %d leased, %d delayed, %d dying, %d dead",
			r.LowOffset, r.HighOffset, r.WindowRecords, r.Leased, r.Delayed, r.Dying, r.Dead)
	}
	if n := s.inFlight(); n > s.log.Topic.Queue.Window {
		s.fail("%d jobs are in flight, but the limit is %d", n, s.log.Topic.Queue.Window)
	}
	for i := range r.Blockers {
		if b := &r.Blockers[i]; i == 0 && b.Offset != r.LowOffset || b.Offset < r.LowOffset ||
			b.Offset >= r.HighOffset {
			s.fail("record %d is said to hold the low offset %d", b.Offset, r.LowOffset)
		}
	}
	if r.Dead == 0 { // otherwise it is a dead record's offset, and the group is further on
		s.observeLow(r.LowOffset, then)
	}
}

// inFlight counts the leases that are certainly valid. It leaves out those that were extended, because an
// extension restores a lost lease even if the window is full.
func (s *partitionState) inFlight() (leases int) {
	for _, p := range s.records {
		for _, d := range p.deliveries {
			if d.extension == nil && d.sure() {
				leases++
			}
		}
	}
	return leases
}

// audit checks each record of a topic that never loses records: it was acked, dead-lettered once,
// or discarded as a dead record.
func (s *partitionState) audit() {
	l := s.log
	if l.FinalRead == nil {
		return
	}
	for i, base := range l.FinalRead.Bases {
		for o := base; o < base+l.FinalRead.Attempts[i].Span; o++ {
			if o < s.passed || o < l.History.TrimAsked || o < l.FinalRead.Start {
				continue
			}
			p := s.records[o]
			switch {
			case l.Topic.HasNamesake() && l.Topic.Queue.DeadLetters && (p == nil || p.acks == 0):
				// dead letters of two topics with the same name cannot be distinguished
			case p == nil:
				s.fail("record %d has never been delivered", o)
			case p.deadLetters > 1 && s.eras == 0 && l.Topic.Queue.DeadLetters:
				s.fail("record %d is %d dead letters", o, p.deadLetters)
			case p.deadLetters > 0 && p.ackedBy != nil && s.eras == 0:
				s.fail("record %d is a dead letter, and %s has acked it", o, p.ackedBy.member.id)
			case p.deadLetters == 0 && p.acks == 0:
				s.fail("record %d is settled, and nobody has acked it, and it is no dead letter", o)
			}
			if l.World.Failed != nil {
				return
			}
		}
	}
}
