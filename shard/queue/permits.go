package queue

import (
	"math"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/limit"
)

// permitHoldTime is how long a partition keeps unused permits for a worker that has credit. After
// that, other partitions may have the permits.
const permitHoldTime = 100 * time.Millisecond

// permits is a partition's side of the group-wide limits. The partition needs a permit from the
// group's limiter for each record that it picks for delivery. It asks for permits in reports, and
// has at most one report in flight.
//
// Invariant: it requests no permits while it has some left.
type permits struct {
	queue *queueGroup
	left  int
	until int64 // when the remaining permits expire; monotonic
	hold  proto.QueueHold

	next    limit.Report // accumulates the next report
	counted int          // the limiter's count of this partition's permits and leases
	due     bool         // send a report even if nothing has changed

	rpc        port.RPC
	reporting  bool
	reportedAt int64
	timer      port.Timer
}

// permitted returns how many records the group's limits allow to be claimed now.
func (q *queueGroup) permitted() int64 {
	switch t := q.permits; {
	case t == nil:
		return math.MaxInt64
	case q.shard().Now < t.until:
		return int64(t.left)
	}
	return 0
}

// awaitsPermits reports whether the partition is waiting for permits.
func (q *queueGroup) awaitsPermits() bool { return q.permits != nil && q.permits.next.Wanted > 0 }

// backedUp reports whether too many records have been picked for delivery but are still waiting for
// the disk: more than the group's rate limit allows in 100 ms. Without this check, records picked
// during a disk stall would reach the workers in a burst.
func (q *queueGroup) backedUp() bool {
	claimed := 0
	for _, v := range q.levels {
		claimed += v.window.Claims()
	}
	return core.Rate(claimed) > q.settings.RateMax/core.PerSecond/10
}

// requestPermits requests as many permits as could be used immediately.
func (q *queueGroup) requestPermits() {
	var records, credit int64
	for _, v := range q.levels {
		records += v.available()
	}
	for _, s := range q.workers.consumers {
		credit += s.subscription.Credit
	}
	t := q.permits
	t.returnUnused()
	t.next.Wanted, t.due = int(max(1, min(records, credit))), true
	t.report()
}

func (q *queueGroup) endPermits() {
	if t := q.permits; t != nil {
		t.rpc.Cancel()
		q.shard().Wheel.Disarm(&t.timer)
		q.permits = nil
	}
}

// PermitsReserved handles a limiter's notice that permits are reserved for the group's next report.
func (p *Partition) PermitsReserved(group string) {
	if q := p.byName[group]; q != nil && q.permits != nil {
		q.permits.due = true
		q.permits.report()
	}
}

// outstanding reports whether the partition has permits, or is about to get some; t may be nil.
func (t *permits) outstanding() bool {
	return t != nil && (t.left > 0 || t.reporting && t.next.Wanted > 0 && t.hold != proto.QueueHoldCoordinator)
}

func (t *permits) returnUnused() {
	t.next.Unused += t.left
	t.left = 0
}

// report sends the limiter a report if one is due or anything has changed.
func (t *permits) report() {
	if t.reporting {
		return
	}
	q, m, r := t.queue, t.queue.shard(), &t.next
	if q.partition.Draining { // permits would be lost with the leadership
		t.returnUnused()
		r.Wanted = 0
	}
	r.Held = t.left
	for _, v := range q.levels {
		r.Held += v.window.Leased()
	}
	if q.takeover.complete && m.Now < q.takeover.claimsUntil { // after a failover, the limiter would count them this long
		r.Held += q.takeover.unclaimed
	}
	if !t.due && r.Held == t.counted && r.Unused+r.Succeeded+r.Failed == 0 {
		return
	}
	groups := m.view().TopicByName(core.GroupsTopic)
	if groups == nil || !m.CanSendRPC() {
		t.hold = proto.QueueHoldCoordinator
		m.Wheel.Arm(&t.timer, t, m.Now+int64(limit.Burst))
		return
	}
	if len(q.workers.consumers) == 0 {
		r.Wanted = 0
	}
	r.Partition, r.Epoch, r.BreakerOpen = q.partition.ID, q.partition.LeaderEpoch(), q.breaker.open
	r.TookOver = q.takeover.complete
	t.reporting, t.reportedAt, t.due, t.counted = true, m.Now, false, r.Held
	coordinator := proto.PartitionForKey([]byte(q.name), uint32(len(groups.Partitions)))
	m.SendRPC(&t.rpc, t, &mail.Message{Kind: mail.MessageQueueReport, Group: q.name,
		Partition: groups.Partitions[coordinator].ID, Body: r.Bytes()})
	*r = limit.Report{Wanted: r.Wanted}
	m.Wheel.Arm(&t.timer, t, m.Now+int64(limit.PermitLifetime))
}

// OnResponse accepts the permits granted in response to a report.
func (t *permits) OnResponse(response *mail.Message) {
	m := t.queue.shard()
	if t.reporting, t.hold = false, response.QueueHold(); response.Code != proto.CodeNone {
		t.hold = proto.QueueHoldCoordinator
	}
	if t.hold != proto.QueueHoldCoordinator {
		t.queue.noteBreaker(t.hold == proto.QueueHoldBreaker)
	}
	if n := int(response.Records); n > 0 {
		t.left, t.counted, t.next.Wanted = n, t.counted+n, 0
		t.until = min(m.Now+int64(permitHoldTime), t.reportedAt+int64(limit.PermitLifetime))
	} else if t.hold == proto.QueueHoldBreaker && t.left > 1 { // a single one may be the trial
		t.returnUnused()
	}
	switch {
	case t.left > 0:
		m.Wheel.Arm(&t.timer, t, t.until)
	case t.counted+t.next.Wanted > 0 || t.queue.breaker.open:
		m.Wheel.Arm(&t.timer, t, m.Now+int64(limit.ReportInterval))
	default:
		m.Wheel.Disarm(&t.timer)
	}
	t.queue.enqueue()
}

// Expire triggers a new report because the permits have expired, a heartbeat is due, or the
// response to the last report would be too late to use.
func (t *permits) Expire() {
	if t.reporting {
		t.rpc.Cancel()
		t.reporting, t.hold = false, proto.QueueHoldCoordinator
	}
	t.returnUnused()
	t.due = true
	t.queue.enqueue()
}
