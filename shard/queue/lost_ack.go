package queue

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// If a single broker loses the write of an ack, the worker gets STORAGE_ERROR and keeps its lease. The SDKs
// don't resend that ack, so the finished job would time out, possibly on its last attempt. The broker therefore
// writes the ack again: after disconnectGrace at the latest, and always before the lease ends. Until then, the
// worker can send another outcome, which replaces the ack. A release or a snooze is treated like an ack. Only the
// attempts that workers have asked for are given back, so the delivery limit holds.

// lostAck is an outcome that did not reach the disk, and the lease that it ends.
type lostAck struct {
	op       window.Op
	holder   uint32
	attempts uint16
}

// noteLostAcks remembers the workers' acks and releases among ops that were not stored.
func (q *queueGroup) noteLostAcks(ops []window.Op) {
	for _, op := range ops {
		if op.Kind != window.Settle && op.Kind != window.Retry || int(op.Level) >= len(q.levels) {
			continue
		}
		v := q.levels[op.Level]
		v.window.EachSettling(op.Base, op.Next, func(offset int64, holder uint32, attempts uint16) {
			if op.Kind == window.Retry && op.Attempts >= attempts { // a nack, which uses its attempt anyway
				return
			}
			if v.lostAcks == nil {
				v.lostAcks = map[int64]lostAck{}
			}
			v.lostAcks[offset] = lostAck{op, holder, attempts}
		})
	}
}

// inheritLostAcks is called when q replaces old. It drops the acks of jobs that were lost too, because new
// jobs will get their offsets.
func (q *queueGroup) inheritLostAcks(old *queueGroup) {
	end := int64(q.partition.Replica.LogEndOffset())
	for i := range min(len(q.levels), len(old.levels)) {
		acks := old.levels[i].lostAcks
		maps.DeleteFunc(acks, func(offset int64, _ lostAck) bool { return offset >= end })
		if len(acks) > 0 {
			q.levels[i].lostAcks = acks
			q.wakeup.lostAcksDue = cmp.Or(old.wakeup.lostAcksDue, q.shard().Now+int64(disconnectGrace))
		}
	}
}

// retryLostAcks writes the lost acks again. It must be called before leases expire or are abandoned.
func (q *queueGroup) retryLostAcks() {
	if q.wakeup.lostAcksDue == 0 || q.partition.Retired || q.shard().Stopping {
		return
	}
	for _, v := range q.levels {
		for _, offset := range slices.Sorted(maps.Keys(v.lostAcks)) {
			ack := v.lostAcks[offset]
			if base, end := v.window.Take(ack.holder, ack.attempts, offset, offset+1); base < end {
				ack.op.Base, ack.op.Next = base, end
				v.add(ack.op)
			}
		}
	}
	q.dropLostAcks()
}

func (q *queueGroup) dropLostAcks() {
	q.wakeup.lostAcksDue = 0
	for _, v := range q.levels {
		v.lostAcks = nil
	}
}

// replaceLostAcks forgets the lost acks in [base, end), whose jobs have a newer outcome.
func (v *level) replaceLostAcks(base, end int64) {
	for offset := base; len(v.lostAcks) > 0 && offset < end; offset++ {
		delete(v.lostAcks, offset)
	}
}
