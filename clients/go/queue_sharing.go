package pulsemq

import (
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// turnDelayMax limits how long a turn waits for a broker that delivers slowly. One stalled write
// must not keep a worker from the other brokers for long.
const turnDelayMax = time.Second

// sharing is the state of a worker whose brokers share its concurrency. See "Several brokers" in
// docs/protocol/behaviour.md. The consumer's lock guards it, and all functions in this file need that lock.
type sharing struct {
	declinedAt time.Time
	turns      []uint32 // the brokers whose jobs were declined, and that have not had their turn since
	turn       uint32   // the only broker that gets credit until turnEnds
	turnEnds   time.Time
	withheld   bool // a subscription has less credit because of another one, or because of hung jobs

	delays map[uint32]time.Duration // how long each broker took to confirm its last decline
}

// declined records that a broker's job was declined.
func (s *sharing) declined(node uint32, now time.Time) {
	if s.declinedAt = now; !slices.Contains(s.turns, node) {
		s.turns = append(s.turns, node)
	}
}

// beginTurn starts the next broker's turn if one is due, and reports whether it did.
func (s *sharing) beginTurn(now time.Time, roundTrip time.Duration) bool {
	if len(s.turns) == 0 || now.Before(s.turnEnds) {
		return false
	}
	s.turn, s.turns = s.turns[0], s.turns[1:]
	s.turnEnds = now.Add(max(roundTrip, s.delays[s.turn]) + paceAhead/4)
	return true
}

// mayGrant reports whether a broker may have the free room.
func (s *sharing) mayGrant(node uint32, now time.Time) bool {
	return node == s.turn || !now.Before(s.turnEnds)
}

// confirmed records how long a broker took to confirm a decline. A delivery takes about as long, because both
// wait for a write. The time until a delivery would also include the time in which the broker had no job.
func (s *sharing) confirmed(node uint32, took time.Duration) {
	if s.delays == nil {
		s.delays = map[uint32]time.Duration{}
	}
	s.delays[node] = min(took, turnDelayMax)
}

// sharesCredit reports whether the concurrency limits the jobs of all brokers together.
func (q *QueueConsumer) sharesCredit() bool {
	if !q.mayShareCredit() {
		return false
	}
	if q.pace.fixed > 0 && q.pace.ahead() > 0 {
		return false // the jobs are quick
	}
	// A full worker that still polls wants more jobs than its concurrency.
	return q.polls <= len(q.ready)+len(q.acked)+q.acking || q.room() > 0
}

// mayShareCredit reports whether the worker's credit and its brokers allow sharing.
func (q *QueueConsumer) mayShareCredit() bool {
	if q.pace.credit > q.pace.least || q.config.onDemand || len(q.subscriptions) < 2 {
		return false
	}
	for _, s := range q.subscriptions {
		if !slices.Contains(s.conn.Hello.Features, proto.FeatureDecline) {
			return false
		}
	}
	return true
}

// room returns how many more jobs the worker can run. It is negative if jobs have to wait.
func (q *QueueConsumer) room() int {
	room := q.pace.least
	for l := range q.all {
		room -= l.busy()
	}
	return room
}

// sharedCredit returns how much of the credit that it owes the subscription may grant now.
func (l *leasing) sharedCredit(owed int, now time.Time) int {
	q, s := l.consumer, &l.consumer.sharing
	credit := max(0, min(owed, q.room()-l.open))
	if credit > 0 && s.beginTurn(now, q.pace.roundTrip) {
		time.AfterFunc(s.turnEnds.Sub(now), q.wakeExtend) // which grants the withheld credit
	}
	if !s.mayGrant(l.node, now) {
		credit = 0
	}
	s.withheld = s.withheld || credit < owed
	return credit
}

// grantWithheld offers all brokers the credit that sharedCredit has held back.
func (q *QueueConsumer) grantWithheld() {
	if !q.sharing.withheld {
		return
	}
	q.sharing.withheld = false
	for l := range q.all {
		l.change()
	}
}

// declineSurplus declines the newest jobs beyond the concurrency, unless they are likely to start soon. The
// oldest waiting job came at arrived.
func (q *QueueConsumer) declineSurplus(arrived, now time.Time) {
	stalled := min(now.Sub(q.polled), now.Sub(q.sharing.declinedAt))
	if max(now.Sub(arrived), stalled) < q.pace.horizon() {
		return
	}
	for _, m := range slices.Backward(q.ready) {
		if q.room() >= 0 {
			break
		}
		if _, held := m.lease.held[m]; held && !m.settled {
			q.sharing.declined(m.lease.node, now)
			m.lease.releaseAs(m, proto.SettlementDecline)
		}
	}
}
