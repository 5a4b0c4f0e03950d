package queue

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// A worker marks its automatic acks as deferrable. They wait for the shard's next message, unless the broker knows
// that something else depends on them. Other acks wait only as long as ackWait allows.

// endDeferral reports whether this turn must write the deferred acks. New jobs count only once they are leased,
// so that their leases and the acks share a frame.
func (m *Shard) endDeferral(newJobs bool) bool {
	d := &m.deferral
	otherMessages := d.NewMessages(m.Shard) && len(m.appended) == 0
	due := newJobs || otherMessages || d.Expired(m.Shard)
	if due || len(m.dirty) == 0 {
		d.End()
	}
	return due
}

// acksWait reports whether the partition's ops are acks that wait for a later commit, and starts the wait if so.
func (p *Partition) acksWait(acksDue, deferredDue bool) bool {
	if p.Draining || slices.ContainsFunc(p.dirty, (*queueGroup).hasAwaitedOps) {
		return !acksDue && p.awaitNextJob()
	}
	if !deferredDue {
		p.shard.deferral.Start(p.Shard)
	}
	return !deferredDue
}

// hasAwaitedOps reports whether a client or a job may be waiting for one of the group's ops. If a key's jobs
// are ordered or limited, its next job would have to wait for the ack's commit.
func (q *queueGroup) hasAwaitedOps() bool {
	byKey := q.settings.Order == core.QueueOrderKey || q.settings.KeyInFlightMax != core.CountUnlimited
	return len(q.pending.settles) == 0 || byKey || q.hasUrgentOps() || slices.ContainsFunc(q.pending.settles, (*settlement).awaited)
}

// awaited reports whether the sender is waiting for the response. A worker that has stopped leasing is, because
// it can't close until its acks are confirmed.
func (st *settlement) awaited() bool { return st.worker == nil || st.worker.gone() }
