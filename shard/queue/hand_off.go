package queue

import (
	"cmp"
	"time"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// A member that extends a lease with a fencing token has handed the job off to a worker, which may settle
// it through any node (ADR 19). The lease is therefore stored, and does not end with the member's
// connection.

// storeLease queues the op that stores an extended lease, and reports whether it needs one.
func (v *level) storeLease(member string, r *proto.SettledRange) bool {
	m := v.queue.shard()
	if r.FencingToken == 0 {
		return false
	}
	info, _ := v.window.Find(r.BaseOffset, nil)
	if info.Offset != r.BaseOffset || r.NextOffset != r.BaseOffset+1 || !info.Leased {
		return false
	}
	v.add(window.Op{Kind: window.HandOff, Base: r.BaseOffset, Next: r.NextOffset, Attempts: info.Attempts,
		Time: v.queue.delayTime() + (info.Lease-m.Now)/int64(time.Millisecond) + 1, Text: member,
		Identity: r.FencingToken})
	return true
}

// settleDetached is settle for a stored lease whose member has disconnected.
func (v *level) settleDetached(member string, lease window.HandedOff,
	r *proto.SettledRange) (records int64, written bool) {
	q, attempts, next := v.queue, uint16(r.Attempt), r.BaseOffset+1
	if member != lease.Member || r.FencingToken < lease.Token {
		return 0, false
	}
	if r.Outcome == proto.SettlementExtend {
		timeout := cmp.Or(time.Duration(r.DelayMs)*time.Millisecond, q.config().AckTimeout)
		records = int64(v.window.Extend(window.Detached, attempts, r.BaseOffset, next, q.shard().Now+int64(timeout)))
		q.arm()
		return records, records > 0 && v.storeLease(member, r)
	}
	if base, _ := v.window.Take(window.Detached, attempts, r.BaseOffset, next); base == next {
		return 0, false
	}
	v.end(r.BaseOffset, next, r)
	return 1, true
}
