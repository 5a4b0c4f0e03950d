package queue

import (
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/progress/offsetstate"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// An ack in a transaction reserves the job until the transaction ends. A reserved job is still in
// flight: it keeps its key locked and counts toward the group's concurrency limit, because its
// effects are not visible yet. A commit acknowledges the job. An abort has the effect of a lost
// lease, so the attempt counts, and the worker can still report an outcome until the job is leased
// again.

// holdRunsMax bounds the runs of adjacent jobs that one request holds, so that its entry fits in a
// frame. Only a range that mixes priorities has more than one run.
const holdRunsMax = 4096

// hold handles a SETTLE in a transaction. It holds all of the jobs or none. A lost lease fails the
// whole request, so that a client cannot overlook it and commit the rest.
func (q *queueGroup) hold(r *mail.Request, b *mail.Settle) {
	m, cs := q.shard(), q.partition.Offsets
	retried, ops, err := q.planHold(b)
	var entry *offsetstate.Entry
	if len(ops) > 0 {
		body, previous := q.header().Append(nil), int64(0)
		for i := range ops {
			body, previous = ops[i].Append(body, previous), ops[i].Next
		}
		entry = &offsetstate.Entry{Kind: offsetstate.Queue, Group: q.name, Queue: body, Number: -1}
		entry.Intent.Producer = b.Transaction.Producer
	}
	if err == nil {
		err = cs.AdmitIntent(entry)
	}
	if err != nil {
		m.Reject(r, err)
		return
	}
	for _, op := range ops {
		q.levels[op.Level].window.TakeForHold(op.Base, op.Next)
	}
	results := allSettled(b.Ranges)
	pending := new(port.RequestTimeout)
	m.StartTimeout(pending, r)
	cs.Stage(b.Transaction.ID, entry, retried, func(err *proto.Error) {
		if pending.Finish(err) {
			m.respondToSettle(&pending.Request, results)
		}
	})
}

// planHold returns the ops that hold the request's leased jobs, and the transaction's intents that
// already hold the others. It changes nothing.
func (q *queueGroup) planHold(b *mail.Settle) (retried []*offsetstate.Entry, ops []window.Op,
	err *proto.Error) {
	holders := []uint32{window.NoHolder} // a lost lease counts until the job is leased again
	for s := q.workers.members[b.Member]; s != nil; s = s.older {
		holders = append(holders, s.holder)
	}
	missing := make([]int64, len(b.Ranges))
	for i, r := range b.Ranges {
		if r.Outcome != proto.SettlementAck {
			return nil, nil, proto.CodeInvalidRequest.Errorf("a transaction can only ack jobs, but the outcome for offset %d is %v",
				r.BaseOffset, r.Outcome)
		}
		missing[i] = r.NextOffset - r.BaseOffset
		if r.Attempt > window.AttemptsMax {
			continue
		}
		for _, v := range q.levels {
			for offset := range v.window.LeasedTo(holders, uint16(r.Attempt), r.BaseOffset, r.NextOffset) {
				missing[i]--
				ops = window.Add(ops, window.Op{Kind: window.Reserve, Level: v.number,
					Attempts: uint16(r.Attempt), Base: offset, Next: offset + 1})
			}
		}
	}
	incomplete := func(jobs int64) bool { return jobs > 0 }
	if slices.ContainsFunc(missing, incomplete) {
		retried = q.findReserved(b, missing)
	}
	if i := slices.IndexFunc(missing, incomplete); i >= 0 {
		r := &b.Ranges[i]
		return nil, nil, proto.CodeLeaseLost.Errorf("lease lost: %d of the jobs at offsets [%d, %d) are no longer leased to this worker for attempt %d, so no job was acknowledged: abort the transaction",
			missing[i], r.BaseOffset, r.NextOffset, r.Attempt)
	}
	if len(ops) > holdRunsMax {
		return nil, nil, proto.CodeInvalidRequest.Errorf("the jobs form %d ranges of consecutive offsets with the same priority, and a request in a transaction can ack at most %d: ack fewer jobs at a time",
			len(ops), holdRunsMax)
	}
	return retried, ops, nil
}

// findReserved returns the transaction's intents that hold some of the request's jobs. It subtracts
// those jobs from missing, which has a count for each range.
func (q *queueGroup) findReserved(b *mail.Settle, missing []int64) (intents []*offsetstate.Entry) {
	for in := range q.partition.Offsets.Intents(q.name) {
		if in.Intent.Producer != b.Transaction.Producer {
			continue
		}
		found := false
		for _, op := range in.ReservedJobs() {
			i := sort.Search(len(b.Ranges), func(i int) bool { return b.Ranges[i].NextOffset > op.Base })
			for ; i < len(b.Ranges) && b.Ranges[i].BaseOffset < op.Next; i++ {
				if r := &b.Ranges[i]; r.Attempt == uint32(op.Attempts) {
					missing[i] -= min(r.NextOffset, op.Next) - max(r.BaseOffset, op.Base)
					found = true
				}
			}
		}
		if found {
			intents = append(intents, in)
		}
	}
	return intents
}

// HoldEnded is called after a marker has acknowledged or released an intent's jobs.
func (p *Partition) HoldEnded(intent *offsetstate.Entry, commit bool) {
	q := p.byName[intent.Group]
	if q == nil || !q.started() {
		return
	}
	for _, op := range intent.ReservedJobs() {
		if commit {
			q.countOutcomes(int(op.Next-op.Base), 0)
			q.count(progress.QueueCounts{Acked: uint64(op.Next - op.Base)})
		} else if int(op.Level) < len(q.levels) {
			q.levels[op.Level].backOffAborted(&op)
		}
	}
	if !p.shard.Stopping {
		q.windowsChanged()
	}
}

// backOffAborted delays the next attempt of the jobs that an abort has released. If they have no
// attempts left, they wait for their worker's outcome, and are dead-lettered if none arrives.
func (v *level) backOffAborted(op *window.Op) {
	q := v.queue
	wait := q.backoff(op.Attempts)
	if limit := q.attemptsMax(); limit > 0 && op.Attempts >= limit {
		wait = int64(disconnectGrace)
	}
	v.window.BackOff(op.Attempts, op.Base, op.Next, q.shard().Now, wait)
	v.shortenBackoffs(op.Base, op.Next)
}

// givesUpReservedJobs reports whether a request nacks, rejects or releases a reserved job.
func (q *queueGroup) givesUpReservedJobs(b *mail.Settle) bool {
	for _, v := range q.levels {
		for i := 0; v.window.Reserved() > 0 && i < len(b.Ranges); i++ {
			switch r := &b.Ranges[i]; r.Outcome {
			case proto.SettlementNack, proto.SettlementReject, proto.SettlementRelease, proto.SettlementDecline:
				if v.window.AnyReserved(r.Attempt, r.BaseOffset, r.NextOffset) {
					return true
				}
			}
		}
	}
	return false
}

// delaySettle handles a request once its jobs are no longer held, or after a short wait. A worker
// learns of an abort before this partition does, and its nack would otherwise be lost.
func (q *queueGroup) delaySettle(r mail.Request) {
	p, b := q.partition, r.Body.(*mail.Settle)
	if p.settles+len(b.Ranges) > settleRangesWaitMax {
		p.shard.Reject(&r, errOverloadedSettle)
		return
	}
	p.settles += len(b.Ranges)
	p.Offsets.AwaitIntents(q.name, func() bool { return q.givesUpReservedJobs(b) }, func(*proto.Error) {
		p.settles -= len(b.Ranges)
		if err := p.CheckServable(-1); err != nil {
			p.shard.Reject(&r, err)
		} else {
			p.settleNow(&r)
		}
	})
}
