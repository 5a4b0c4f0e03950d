package queue

import (
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

const (
	// lastErrorsMax bounds the jobs of a level whose last error is remembered. When it is reached,
	// further jobs show none. lastErrorBytesMax bounds each text.
	lastErrorsMax     = 1024
	lastErrorBytesMax = 256

	// jitteredMax keeps a jittered delay below the longest one that a window accepts.
	jitteredMax = int64((core.QueueBackoffMax - time.Second) / time.Millisecond)
)

// retry adds the ops for nacked jobs that have attempts left.
func (v *level) retry(base, end int64, r *proto.SettledRange) {
	m, config := v.queue.shard(), v.queue.config()
	delay, jitter := int64(r.DelayMs), int64(0)
	if delay == 0 {
		delay = config.Backoff.After(int(r.Attempt)).Milliseconds()
		jitter = max(0, min(delay*int64(config.JitterPercent)/100, jitteredMax-delay))
	}
	text := r.Reason
	if len(text) > lastErrorBytesMax {
		text = strings.ToValidUTF8(text[:lastErrorBytesMax], "") + "…"
	}
	for offset := base; offset < end; offset++ { // add merges the ops that are equal
		op := window.Op{Kind: window.Retry, Base: offset, Next: offset + 1,
			Attempts: uint16(r.Attempt)}
		wait := delay
		if jitter > 0 {
			wait += int64(v.scatter(offset, r.Attempt) % uint64(jitter+1))
		}
		if wait = v.untilExpiry(offset, wait); wait > 0 {
			// what has passed of this millisecond is not counted: none comes early
			op.Time = m.SteadyWall() + wait + 1
		}
		v.add(op)
		if text == "" {
			delete(v.lastErrors.byOffset, offset)
		} else {
			v.lastErrors.put(v.window, offset, text, lastErrorsMax)
		}
	}
}

// scatter returns a number that looks random but is the same in every run, as a shard requires.
func (v *level) scatter(offset int64, attempt uint32) uint64 {
	const odd = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio
	x := (v.window.Identity() + uint64(offset) + uint64(attempt)<<48) * odd
	x = (x ^ x>>32) * odd
	return x ^ x>>32
}

// noteExpiry remembers when a job that is being delivered expires, if it can block its key.
func (v *level) noteExpiry(r *proto.Record) {
	if v.scanner == nil || !v.scanner.classifier.keyed {
		return
	}
	if a, _ := proto.AttributesOf(r.Headers); a.ExpiresAt != 0 {
		v.expiries.put(v.window, r.Offset, a.ExpiresAt, core.QueueWindowMax)
	}
}

// untilExpiry shortens a retry delay, in milliseconds, that would outlast the job. Expiry is
// noticed only when a job is claimed, and until then the job blocks its key.
func (v *level) untilExpiry(offset, delay int64) int64 {
	if at, known := v.expiries.byOffset[offset]; known {
		delay = min(delay, at-v.queue.shard().WallMillis())
	}
	if ttl := v.queue.partition.Topic.Config.TTL(); ttl != 0 {
		delay = min(delay, ttl.Milliseconds())
	}
	return delay
}
