package queue

import (
	"cmp"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// ackWait lets a shard's acks wait briefly for the next job, and share its commit. A commit of their own
// would occupy the journal just when that job arrives. Acks wait only after this has happened, so a
// client that sends each job after the previous one's ack is never slowed down.
type ackWait struct {
	useful  bool  // acks wait, until one of them has waited in vain
	until   int64 // monotonic; 0 unless acks are waiting
	writing int   // entries in flight that have acks but no leases
}

// endAckWait notes whether waiting is useful, and reports whether this turn must write the acks.
func (m *Shard) endAckWait(newJobs bool) bool {
	a := &m.ackWait
	switch expired := a.until != 0 && m.Now >= a.until; {
	case newJobs:
		a.useful = a.useful || a.until != 0 || a.writing > 0
	case !expired:
		return m.Stopping
	case len(m.appended) == 0:
		a.useful = false
	}
	a.until = 0
	return true
}

// awaitNextJob reports whether the partition's ops wait for the next job, and starts the wait if so. It
// lasts no longer than the journal's spacing.
func (p *Partition) awaitNextJob() bool {
	a, limit := &p.shard.ackWait, p.Replica.JournalSpacing()
	if !a.useful || limit == 0 || slices.ContainsFunc(p.dirty, (*queueGroup).hasUrgentOps) {
		return false
	}
	a.until = cmp.Or(a.until, p.shard.Now+limit)
	return true
}

// hasUrgentOps reports whether the group has ops other than acks, or jobs that may be waiting for an ack.
func (q *queueGroup) hasUrgentOps() bool {
	return q.permits != nil || slices.ContainsFunc(q.levels, func(v *level) bool {
		return v.window.Ready()+v.window.KeyWaiting() > 0 || v.window.High() < q.jobsEnd()
	}) || slices.ContainsFunc(q.pending.ops, func(op window.Op) bool { return op.Kind != window.Settle })
}

// FlushDue returns the monotonic time at which Flush must write the waiting acks, or math.MaxInt64 if there
// are none.
func (m *Shard) FlushDue() int64 {
	return min(cmp.Or(m.ackWait.until, math.MaxInt64), m.deferral.Due())
}
