package queue

import (
	"cmp"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue/archive"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// settlement is a SETTLE request that is waiting for its outcomes to become durable.
type settlement struct {
	port.RequestTimeout
	queue    *queueGroup
	results  []proto.SettledResult
	archived []*archive.EndTask // tasks that follow the outcomes in the windows; nil if there never were any
	worker   *consumer          // the sender, if the request is deferrable
	// forwarded replaces the request if another node has forwarded the outcomes.
	forwarded func(*proto.Error)
}

var settlements = port.NewPool[settlement]()

var errOverloadedSettle = port.Overloaded("too many acks and nacks for this partition are waiting for the disk")

// Settle handles a SETTLE request.
func (p *Partition) Settle(r *mail.Request) {
	b := r.Body.(*mail.Settle)
	if q := p.byName[b.Group]; q != nil && q.givesUpReservedJobs(b) {
		q.delaySettle(*r)
		return
	}
	p.settleNow(r)
}

func (p *Partition) settleNow(r *mail.Request) {
	m, b := p.shard, r.Body.(*mail.Settle)
	if q := p.byName[b.Group]; q != nil {
		q.finishLeaving(b.Member)
	}
	q, err := p.existing(b.Group)
	if err == nil && p.settles+len(b.Ranges) > settleRangesWaitMax {
		err = errOverloadedSettle
	}
	if err != nil {
		m.Reject(r, err)
		return
	}
	q.confirmPushes(b.Member, b.Ranges)
	if b.Transaction != nil {
		q.hold(r, b)
		return
	}
	results := emptyResults(b)
	written := false
	var archived []*archive.EndTask
	for i := range b.Ranges {
		failed := q.failed
		n, wrote := q.settle(b.Member, &b.Ranges[i])
		written = written || wrote
		if !q.hasDeadLetterTopic() {
			results[i].Dead = uint32(q.failed - failed)
		}
		if results[i].Settled = uint32(n); mail.NeedsLease(b.Member, &b.Ranges[i]) {
			reportLost(&results[i], &b.Ranges[i])
		} else if t := q.planEnd(&b.Ranges[i], &results[i]); t != nil {
			archived = append(archived, t)
		}
	}
	if !written && archived == nil {
		if q.permits != nil {
			q.permits.report() // leases may have been resumed
		}
		m.respondToSettle(r, results)
		return
	}
	st := settlements.Get(m.Shard)
	st.queue, st.results, st.archived = q, results, archived
	m.StartTimeout(&st.RequestTimeout, r)
	p.settles += len(results)
	if archived != nil {
		p.archiveSettles++
	}
	if !written {
		st.endArchived()
		return
	}
	if b.Deferrable {
		st.worker = q.workers.members[b.Member]
	}
	q.pending.settles = append(q.pending.settles, st)
	q.markDirty()
}

// existing returns the named queue group, or an error if it has not started in this partition.
func (p *Partition) existing(group string) (*queueGroup, *proto.Error) {
	if q := p.byName[group]; q != nil && q.started() {
		return q, nil
	}
	if _, ok := p.Offsets.Table.Get(group); ok {
		return nil, proto.CodeGroupKindMismatch.Errorf("group %s has offsets in partition %d of topic %s but has never leased a job there: either it is a consumer group, or it is a queue group that has not started on this partition",
			core.Quote(group), p.Number, p.Topic.Name)
	}
	return nil, proto.CodeUnknownGroup.Errorf("group %s has not leased any jobs from partition %d of topic %s",
		core.Quote(group), p.Number, p.Topic.Name)
}

// reportLost sets LEASE_LOST if the outcome did not take effect for the whole range.
func reportLost(result *proto.SettledResult, r *proto.SettledRange) {
	if lost := r.NextOffset - r.BaseOffset - int64(result.Settled); lost > 0 {
		result.Error = *proto.CodeLeaseLost.Errorf("lease lost: %d of the jobs at offsets [%d, %d) are no longer leased to this worker for attempt %d",
			lost, r.BaseOffset, r.NextOffset, r.Attempt)
	}
}

// settle is level.settle for all of the group's levels.
func (q *queueGroup) settle(member string, r *proto.SettledRange) (records int64, written bool) {
	for _, v := range q.levels {
		n, wrote := v.settle(member, r)
		records, written = records+n, written || wrote
	}
	return records, written
}

// settle applies an outcome, such as an ack, to one range. It returns the number of records
// affected, and whether a log entry must be written.
func (v *level) settle(member string, r *proto.SettledRange) (records int64, written bool) {
	if !mail.NeedsLease(member, r) {
		switch r.Outcome {
		case proto.SettlementDiscard:
			records = v.discard(r.BaseOffset, r.NextOffset)
		case proto.SettlementRequeue:
			records = v.requeue(r.BaseOffset, r.NextOffset)
		default:
			records = v.endDelays(r)
		}
		return records, records > 0
	}
	if r.Attempt > window.AttemptsMax {
		return 0, false
	}
	if r.FencingToken != 0 {
		if lease, detached := v.window.DetachedLease(r.BaseOffset); detached {
			return v.settleDetached(member, lease, r)
		}
	}
	take := func(holder uint32) {
		for from := r.BaseOffset; ; {
			base, end := v.window.Take(holder, uint16(r.Attempt), from, r.NextOffset)
			if base >= end {
				return
			}
			v.end(base, end, r)
			records += end - base
			from = end
		}
	}
	var live *consumer
	for s := v.queue.workers.members[member]; s != nil; s = s.older {
		if live == nil && s.started && !s.Ended {
			live = s
		}
		switch {
		case s.fenced(r):
			return records, records > 0 && r.Outcome != proto.SettlementExtend
		case r.Outcome == proto.SettlementExtend:
			records += s.renew(r, v.window.Extend)
		default:
			take(s.holder)
		}
	}
	// This member may have lost its lease because its connection closed, the broker restarted or
	// the lease expired. The records still count as the member's if no worker has leased them since
	// that attempt.
	switch {
	case records == r.NextOffset-r.BaseOffset:
	case r.Outcome != proto.SettlementExtend:
		take(window.NoHolder)
	case live != nil:
		records += live.renew(r, v.window.Resume)
	case r.FencingToken == 0:
		records += v.keepLost(r)
	}
	return records, records > 0 && (r.Outcome != proto.SettlementExtend || v.storeLease(member, r))
}

// end queues the op that applies a worker's outcome, such as an ack, to the records in [base, end).
func (v *level) end(base, end int64, r *proto.SettledRange) {
	attempts := uint16(r.Attempt)
	op := window.Op{Kind: window.Settle, Base: base, Next: end}
	q := v.queue
	v.replaceLostAcks(base, end)
	switch r.Outcome {
	case proto.SettlementAck:
		q.countOutcomes(int(end-base), 0)
		q.count(progress.QueueCounts{Acked: uint64(end - base)})
	case proto.SettlementReject:
		q.countOutcomes(0, int(end-base))
		v.failPermanently(base, end, attempts, window.Rejected, r.Reason)
		return
	case proto.SettlementRelease:
		if r.DelayMs > 0 {
			v.snooze(base, end, r)
			return
		}
		op.Kind, op.Attempts = window.Retry, attempts-1
	case proto.SettlementDecline:
		v.refund(int(end - base))
		v.window.RefundTokens(base, end)
		op.Kind, op.Attempts = window.Retry, attempts-1
	case proto.SettlementNack:
		q.countOutcomes(0, int(end-base))
		v.nack(base, end, r)
		return
	}
	v.add(op)
}

// nack retries the records in [base, end) that have attempts left, and fails the others permanently.
func (v *level) nack(base, end int64, r *proto.SettledRange) {
	for base < end {
		last, next := v.window.LastAttempt(uint16(r.Attempt), v.queue.attemptsMax(), base, end)
		if last {
			v.failPermanently(base, next, uint16(r.Attempt), window.Nacked, r.Reason)
		} else {
			v.retry(base, next, r)
		}
		base = next
	}
}

// renew gives the consumer's leases in a range a new deadline, and returns their number. The lease argument is
// Window.Extend, or Window.Resume for lost leases on records that no other worker has leased since.
func (s *consumer) renew(r *proto.SettledRange, lease func(holder uint32, attempts uint16, base, next, deadline int64) int) int64 {
	deadline := s.queue.shard().Now + cmp.Or(int64(r.DelayMs)*int64(time.Millisecond), s.leaseTimeout())
	records := lease(s.holder, uint16(r.Attempt), r.BaseOffset, r.NextOffset, deadline)
	if records > 0 {
		if r.FencingToken != 0 {
			s.storeToken(r)
		}
		s.leaseDeadline = max(s.leaseDeadline, deadline)
		s.queue.arm()
	}
	return int64(records)
}

// keepLost handles an extend of lost leases from a member that has no subscription to restore them to.
// After a failover, a client's resent extend can overtake its LEASE, and the client would give the jobs up.
func (v *level) keepLost(r *proto.SettledRange) int64 {
	q := v.queue
	wait := cmp.Or(time.Duration(r.DelayMs)*time.Millisecond, q.config().AckTimeout)
	records := v.window.Postpone(uint16(r.Attempt), r.BaseOffset, r.NextOffset, q.shard().Now, int64(wait))
	q.arm()
	return int64(records)
}

// emptyResults returns a zeroed result for each of a request's ranges.
func emptyResults(b *mail.Settle) []proto.SettledResult {
	if b.Response != nil {
		return b.Response.Ranges
	}
	return make([]proto.SettledResult, len(b.Ranges))
}

// allSettled returns the results for ranges whose outcomes have all taken effect.
func allSettled(ranges []proto.SettledRange) []proto.SettledResult {
	results := make([]proto.SettledResult, len(ranges))
	for i, r := range ranges {
		results[i].Settled = uint32(r.NextOffset - r.BaseOffset)
	}
	return results
}

// respondToSettle hands the results and the request's body to the reactor. The shard must not use them afterward.
func (m *Shard) respondToSettle(r *mail.Request, results []proto.SettledResult) {
	body := r.Body
	if response := body.(*mail.Settle).Response; response != nil {
		response.Ranges = results
	} else {
		body = &proto.SettleResponse{Ranges: results}
	}
	m.Response = mail.Response{Kind: mail.ResponseSettle, Conn: r.Conn, ID: r.ID, Partition: r.Partition,
		LeaderEpoch: -1, Offset: -1, Timestamp: -1,
		Received: r.Received, Body: body}
	m.Send(r.Reactor)
}

// stored is called once the outcomes are durable, and sends the response. The stale argument is
// true if the group was reset or deleted in the meantime.
func (st *settlement) stored(stale bool) {
	m := st.queue.shard()
	if stale {
		for i := range st.results {
			st.results[i] = proto.SettledResult{Error: *progress.ErrLeasesEnded}
		}
	} else if len(st.archived) > 0 {
		st.endArchived()
		return
	}
	switch {
	case st.forwarded != nil && stale:
		st.forwarded(progress.ErrLeasesEnded)
	case st.forwarded != nil:
		st.forwarded(nil)
	case st.Stop():
		m.respondToSettle(&st.Request, st.results)
	}
	st.done()
}

// fail responds with an error because the outcomes did not reach the disk.
func (st *settlement) fail(err *proto.Error) {
	if st.forwarded != nil {
		st.forwarded(err)
	} else if st.Stop() {
		st.queue.shard().Reject(&st.Request, err)
	}
	st.done()
}

func (st *settlement) done() {
	st.queue.partition.settles -= len(st.results)
	if st.archived != nil {
		st.queue.partition.archiveSettles--
	}
	shard := st.queue.partition.Shard
	*st = settlement{}
	settlements.Put(shard, st)
}
