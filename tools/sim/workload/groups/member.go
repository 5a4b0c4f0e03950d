package groups

import (
	"slices"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/sim/client"
)

// member is a consumer group member: it joins, sends heartbeats, applies assignments, reads its
// partitions and commits. It may sleep past its session timeout and then continue as a zombie.
type member struct {
	world     *Run
	group     *consumerGroup
	conn      *client.Conn
	id        string
	instance  string
	session   int64
	rebalance int64
	pace      int64

	epoch    int64 // membership epoch; 0 if not a member
	joining  bool
	joins    int // joins sent for this membership
	joinedAt int64
	span     int64 // the shortest timeout of this membership
	heardIn  int   // the life of the node that last answered a heartbeat
	again    bool  // JOIN_GROUP is repeated
	beating  bool
	nextBeat int64
	applied  int64
	wanted   int64 // version to report once revoked partitions are committed

	assignments []*assignment
	ownedEpochs map[*progress]int64 // epochs of assigned partitions not yet released
	leaving     bool
	gone        bool
	ticking     bool

	shared bool // another process has used the same instance ID

	// The coordinator cannot have removed the member before sureUntil.
	sureUntil int64
}

func (m *member) sure() bool {
	now := m.world.Clock.Elapsed
	return m.epoch > 0 && !m.gone && !m.leaving && !m.shared && now < m.sureUntil &&
		now > m.group.doubtUntil
}

func (m *member) tick() {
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
func (m *member) run() {
	defer m.tick()
	if m.gone || !m.conn.Open {
		return
	}
	w := m.world
	if m.epoch == 0 && m.leaving && !m.joining {
		m.vanish()
		return
	}
	if m.epoch == 0 || m.again {
		if !m.joining && !m.leaving && m.conn.HasRoom(512) {
			m.join()
		}
		if m.epoch == 0 {
			return
		}
	}
	for _, h := range slices.Clone(m.assignments) {
		h.run()
	}
	if m.leaving {
		m.sendLeave(false)
		return
	}
	if !m.beating && w.Clock.Elapsed >= m.nextBeat && m.conn.HasRoom(256) {
		m.beat()
	}
}

// cut handles a lost connection: no requests remain in flight.
func (m *member) cut() {
	m.joining, m.beating = false, false
	for _, h := range m.assignments {
		h.owning, h.fetching, h.committing = false, false, 0
		// commit again, because a crash may have lost the last commit
		h.committed, h.sentUpTo = 0, 0
	}
}

func (m *member) join() {
	w, c := m.world, m.group
	m.joining = true
	m.again = false
	m.joins++
	first, sent, id := m.joins == 1, w.Clock.Elapsed, m.id
	span := min(m.session, m.rebalance)
	if m.joins > 1 {
		// shorter timeouts may apply from now on, even to a pending heartbeat
		m.span, m.sureUntil = min(m.span, span), min(m.sureUntil, sent+span)
	}
	m.conn.Request(&proto.JoinGroupRequest{
		Group: c.name, Kind: proto.GroupKindStream, MemberID: m.id, InstanceID: m.instance,
		ClientName:       "sim",
		SessionTimeoutMs: uint32(m.session / 1e6), RebalanceTimeoutMs: uint32(m.rebalance / 1e6),
		Topics: c.names, Pattern: c.pattern,
	}, func(response proto.Message, e *proto.Error) {
		m.joining = false
		if response == nil || m.gone || m.id != id {
			if e != nil && !client.IsTransient(e) {
				c.fail("%s may not join: %v", m.id, e)
			}
			return
		}
		r := response.(*proto.JoinGroupResponse)
		w.Note("joined", int64(c.number), r.MemberEpoch, r.Assignment.Version)
		w.Count(client.CountJoins)
		m.epoch = r.MemberEpoch
		m.span = span
		m.joinedAt = w.Clock.Elapsed
		if first && sent > c.doubtUntil {
			m.sureUntil = sent + span
		}
		if m == c.steady && w.expires() && sent > c.doubtUntil {
			c.loose = false
		}
		m.applyAssignment(&r.Assignment, sent)
	})
}

func (m *member) beat() {
	w, c := m.world, m.group
	m.beating = true
	sent, epoch := w.Clock.Elapsed, m.epoch
	applied := m.applied
	if m.wanted > m.applied && !slices.ContainsFunc(m.assignments, func(h *assignment) bool {
		return h.revoked
	}) {
		m.applied = m.wanted
		applied = m.wanted
		m.gaveUp()
	}
	span := m.span // as the coordinator knows it
	wait := w.Random.Int64N(span/3/1e6 + 1)
	m.conn.Request(&proto.HeartbeatRequest{
		Group: c.name, MemberID: m.id, InstanceID: m.instance, MemberEpoch: epoch, Applied: applied,
		WaitMs: uint32(wait),
	}, func(response proto.Message, e *proto.Error) {
		m.beating = false
		if m.gone || m.epoch != epoch {
			return
		}
		m.nextBeat = w.Clock.Elapsed + w.Between(0, min(span/5, 300e6))
		switch {
		case response != nil:
			w.Count(client.CountBeats)
			m.heardIn = m.conn.Node.Life
			if a := response.(*proto.HeartbeatResponse).Assignment; a != nil {
				m.applyAssignment(a, sent)
			} else if applied == m.applied && sent > c.doubtUntil {
				m.sureUntil = max(m.sureUntil, sent+span)
			}
		case e == nil:
		case e.Code == proto.CodeUnknownMember || e.Code == proto.CodeStaleEpoch ||
			e.Code == proto.CodeUnknownGroup:
			if m.sure() {
				c.fail("%s is told %v although it was heard of within its time-outs", m.id, e)
			}
			w.Note("member lost", int64(c.number), epoch, int64(e.Code))
			m.lost()
		case !client.IsTransient(e):
			c.fail("%s is told %v", m.id, e)
		}
	})
}

// applyAssignment applies an assignment.
func (m *member) applyAssignment(a *proto.GroupAssignment, sent int64) {
	w, c := m.world, m.group
	if a.Version < m.wanted || a.Version < m.applied {
		return // a stale response
	}
	w.Note("assigned", int64(c.number), m.epoch, a.Version, int64(len(a.Topics)))
	m.wanted = a.Version
	keep := map[*assignment]bool{}
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			at := slices.IndexFunc(m.assignments, func(h *assignment) bool {
				return h.topic == t.TopicID && h.number == p.Partition && h.epoch == p.OwnerEpoch
			})
			if at < 0 {
				m.assignments = append(m.assignments, &assignment{member: m, topic: t.TopicID, number: p.Partition,
					epoch: p.OwnerEpoch, sent: sent})
				at = len(m.assignments) - 1
			}
			keep[m.assignments[at]] = true
			m.assignments[at].revoked = m.leaving
			m.assignments[at].resolve()
		}
	}
	for _, h := range slices.Clone(m.assignments) {
		if !keep[h] {
			h.revoke()
		}
	}
}

// gaveUp marks the point from which the coordinator may reassign the revoked partitions.
func (m *member) gaveUp() {
	for p, epoch := range m.ownedEpochs {
		if !slices.ContainsFunc(m.assignments, func(h *assignment) bool {
			return h.progress == p && h.epoch == epoch
		}) {
			delete(m.ownedEpochs, p)
		}
	}
}

// lost: handles the end of the membership: its partitions may have new owners. Work in flight
// continues for a while.
func (m *member) lost() {
	for _, h := range m.assignments {
		h.commitLate()
	}
	c := m.group
	m.assignments, m.ownedEpochs = nil, nil
	m.epoch, m.applied, m.wanted, m.joins, m.sureUntil = 0, -1, 0, 0, 0
	if m == c.steady && m.world.expires() {
		c.loose = true
		c.forget()
	}
	m.id += "'"
	if len(m.id) > 50 || slices.ContainsFunc(c.members, func(other *member) bool {
		return other != m && m.shared && other.instance == m.instance
	}) {
		m.vanish() // the other process of this instance stays
	}
}

// leave commits everything, then leaves the group gracefully.
func (m *member) leave() {
	if m == m.group.steady && !m.world.Healed {
		return
	}
	m.leaving = true
	for _, h := range m.assignments {
		h.revoked = true
	}
	if m.epoch == 0 && !m.joining {
		m.vanish()
	}
}

func (m *member) sendLeave(returning bool) {
	if len(m.assignments) > 0 && !returning || m.beating && m.world.Random.IntN(2) == 0 ||
		!m.conn.HasRoom(256) {
		return
	}
	m.ownedEpochs = nil
	m.beating = true
	m.conn.Request(&proto.LeaveGroupRequest{Group: m.group.name, MemberID: m.id, InstanceID: m.instance,
		MemberEpoch: m.epoch, Returning: returning}, func(response proto.Message, e *proto.Error) {
		m.beating = false
		if response != nil || e != nil && !client.IsTransient(e) {
			m.world.Note("left", int64(m.group.number), m.epoch)
			m.vanish()
		}
	})
}

// vanish simulates a process that exits without leaving the group.
func (m *member) vanish() {
	if m.gone || m == m.group.steady && !m.world.Healed {
		return
	}
	m.gone = true
	m.sureUntil = 0
	m.group.drop(m)
	m.conn.Close()
	if m.group.steady == m {
		m.group.steady = nil
	}
}

// restart makes another process join as the same instance, either after the old one announces its
// exit or while it is still running.
func (m *member) restart() {
	if m.instance == "" || m == m.group.steady {
		return
	}
	c, r := m.group, m.world.Random
	if slices.ContainsFunc(c.members, func(other *member) bool {
		return other != m && other.instance == m.instance
	}) {
		return
	}
	next := c.spawn(m.instance)
	next.session, next.rebalance = m.session, m.rebalance
	m.shared, next.shared = true, true
	m.ownedEpochs = nil
	switch r.IntN(3) {
	case 0:
		if m.conn.Open && m.epoch > 0 {
			m.sendLeave(true)
		}
		m.vanishSoon()
	case 1:
		m.vanishSoon()
	}
}

func (m *member) vanishSoon() { m.world.After(m.world.Between(1e6, 50e6), m.vanish) }
