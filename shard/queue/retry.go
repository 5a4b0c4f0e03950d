package queue

import (
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// jitteredMax keeps a jittered delay below the longest one that a window accepts.
const jitteredMax = int64((core.QueueBackoffMax - time.Second) / time.Millisecond)

// delayTime returns the current time on the clock that measures delays, in milliseconds.
func (q *queueGroup) delayTime() int64 { return q.clock.At(q.shard().Now) }

// retry queues the state changes (ops) that retry nacked jobs with attempts left.
func (v *level) retry(base, end int64, r *proto.SettledRange) {
	policy, topic := &v.queue.settings.Retry, v.queue.config()
	delay, jitter := int64(r.DelayMs), int64(0)
	if delay == 0 {
		delay = policy.Backoff(topic).After(int(r.Attempt)).Milliseconds()
		jitter = max(0, min(delay*int64(policy.JitterPercent(topic))/100, jitteredMax-delay))
	}
	op := window.Op{Kind: window.Retry, Attempts: uint16(r.Attempt)}
	if v.window.Sparse || r.Reason != "" || v.window.HasLastErrors() {
		op.SharesText = true
		if op.Kind, op.Text = window.Fail, r.Reason; len(op.Text) > topic.ErrorBytesMax {
			op.Text = strings.ToValidUTF8(op.Text[:topic.ErrorBytesMax], "") + "…"
		}
	}
	for offset := base; offset < end; offset++ {
		wait := delay
		if jitter > 0 {
			wait += int64(v.jitterHash(offset, r.Attempt) % uint64(jitter+1))
		}
		v.postpone(op, offset, wait)
	}
	v.queue.count(progress.QueueCounts{Nacked: uint64(end - base)})
}

// snooze queues the ops for jobs that a worker has released with a delay. The attempt does not
// count.
func (v *level) snooze(base, end int64, r *proto.SettledRange) {
	for offset := base; offset < end; offset++ {
		v.postpone(window.Op{Kind: window.Retry, Attempts: uint16(r.Attempt) - 1}, offset,
			int64(r.DelayMs))
	}
}

// postpone queues op for the job at offset, with a delay of wait milliseconds. Equal ops for
// adjacent jobs are merged.
func (v *level) postpone(op window.Op, offset, wait int64) {
	op.Base, op.Next = offset, offset+1
	if wait = v.untilExpiry(offset, wait); wait > 0 {
		// Add 1 ms because the current millisecond is partly over, and no job may run early.
		op.Time = v.queue.delayTime() + wait + 1
	}
	v.add(op)
}

// endDelays retries or rejects the waiting jobs in a range, and returns how many there were.
func (v *level) endDelays(r *proto.SettledRange) (records int64) {
	// Give the op an explicit time. Without one, a job that has been attempted would wait for its
	// backoff after a restart.
	now := v.queue.delayTime()
	v.window.TakeRetrying(r.BaseOffset, r.NextOffset, v.queue.attemptsMax(),
		func(offset int64, attempts uint16) {
			if records++; r.Outcome == proto.SettlementReject {
				v.failPermanently(offset, offset+1, attempts, window.Rejected, r.Reason)
				return
			}
			v.add(window.Op{Kind: window.Retry, Base: offset, Next: offset + 1, Attempts: attempts,
				Time: now})
		})
	return records
}

// release returns the consumer's leased jobs to the queue without counting their attempts.
func (s *consumer) release() {
	if s.queue.partition.Retired || s.queue.shard().Stopping {
		return
	}
	for _, v := range s.queue.levels {
		v.window.TakeAll(s.holder, func(offset int64, attempts uint16) {
			v.add(window.Op{Kind: window.Retry, Base: offset, Next: offset + 1,
				Attempts: attempts - 1})
		})
	}
}

// jitterHash returns a number that looks random but is the same in every run, as a shard requires.
func (v *level) jitterHash(offset int64, attempt uint32) uint64 {
	const odd = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio
	x := (v.window.Identity() + uint64(offset) + uint64(attempt)<<48) * odd
	x = (x ^ x>>32) * odd
	return x ^ x>>32
}

// noteExpiry remembers the expiry time of a job that has a key. It is called when the job is
// admitted to the window.
func (v *level) noteExpiry(offset, expiresAt int64) {
	if expiresAt != 0 {
		v.expiries.put(v.window, offset, expiresAt)
		v.shortenBackoffs(offset, offset+1) // its lease may have been lost in a restart
	}
}

// shortenBackoffs keeps the backoff after a lost lease from outlasting the job's TTL, for the jobs
// in [from, next). See untilExpiry.
func (v *level) shortenBackoffs(from, next int64) {
	q := v.queue
	if len(v.expiries.byOffset) == 0 && q.partition.Topic.Config.TTL() == 0 {
		return
	}
	v.window.ShortenBackoffs(from, next, q.attemptsMax(), func(offset int64) int64 {
		wait := max(0, v.untilExpiry(offset, core.QueueBackoffMax.Milliseconds())) + 1
		return q.shard().Now + wait*int64(time.Millisecond)
	})
}

// untilExpiry shortens a retry delay, in milliseconds, that would outlast the job's TTL. Expiry is
// noticed only when a job is picked for delivery, and until then the job blocks later jobs with the
// same key.
func (v *level) untilExpiry(offset, delay int64) int64 {
	if at, known := v.expiries.byOffset[offset]; known {
		delay = min(delay, at-v.queue.shard().WallMillis())
	}
	if ttl := v.queue.partition.Topic.Config.TTL(); ttl != 0 {
		delay = min(delay, ttl.Milliseconds())
	}
	return delay
}
