package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Every attempt adds entries to the log, and retention can't remove those that follow an unfinished job. A group
// whose jobs keep too much of that overhead on disk has its retries slowed (ADR 137).

const (
	// throttledAttemptsMin is the number of attempts after which a job can be throttled. The earlier attempts
	// take a bounded amount of space for each job.
	throttledAttemptsMin = 10

	throttleDelayMin = time.Minute
	throttleDelayMax = time.Hour
)

// throttle caches the result of measureThrottle, which visits every segment.
type throttle struct {
	delay   time.Duration
	expires int64 // monotonic
}

// retryDelayMin returns the shortest delay that may follow a failed attempt.
func (q *queueGroup) retryDelayMin(attempts uint16) time.Duration {
	if attempts < throttledAttemptsMin {
		return 0
	}
	return q.throttleDelay()
}

// throttleDelay returns the delay of a throttled job, or 0 if the group is not throttled.
func (q *queueGroup) throttleDelay() time.Duration {
	if now := q.shard().Now; now >= q.throttle.expires {
		q.throttle = throttle{q.measureThrottle(), now + int64(time.Second)}
	}
	return q.throttle.delay
}

// measureThrottle compares the overhead after the group's oldest unfinished job with retention.bytes, or with the
// messages after that job if they are larger. The delay starts at twice that size, and doubles with each multiple.
func (q *queueGroup) measureThrottle() time.Duration {
	log, c := q.partition.Replica, &q.partition.Topic.Config
	if c.RetentionBytes == core.SizeUnlimited || c.RetentionUnfinished == core.UnfinishedDelete ||
		c.Cleanup == core.CleanupCompact || c.Mirror {
		return 0
	}
	oldest := log.LogEndOffset()
	for _, v := range q.levels {
		oldest = min(oldest, max(core.Offset(v.window.Start()), log.LogStartOffset()))
	}
	// State frames at the job's own offset were written before it.
	total, limit := log.TotalBytesFrom(oldest+1), int64(c.RetentionBytes)
	if total < 2*limit {
		return 0
	}
	messages := log.RecordBytesFrom(oldest + 1)
	multiple := (total - messages) / max(limit, messages, 1)
	if multiple < 2 {
		return 0
	}
	return min(throttleDelayMin<<min(multiple-2, 16), throttleDelayMax)
}
