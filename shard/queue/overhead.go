package queue

import "github.com/pulsemq/pulsemq/core"

// keepsTooMuchOverhead reports whether the attempts and commits after the group's oldest unfinished job take twice
// retention.bytes, and twice as much as the messages after that job. Retention can't remove them (ADR 18).
func (q *queueGroup) keepsTooMuchOverhead() bool {
	log, c := q.partition.Replica, &q.partition.Topic.Config
	if c.RetentionBytes == core.SizeUnlimited || c.RetentionUnfinished == core.UnfinishedDelete ||
		c.Cleanup == core.CleanupCompact || c.Mirror {
		return false
	}
	oldest := log.LogEndOffset()
	for _, v := range q.levels {
		oldest = min(oldest, max(core.Offset(v.window.Start()), log.LogStartOffset()))
	}
	// State frames at the job's own offset were written before it.
	total, limit := log.TotalBytesFrom(oldest+1), int64(c.RetentionBytes)
	if total/2 < limit {
		return false
	}
	messages := log.RecordBytesFrom(oldest + 1)
	return (total-messages)/2 >= max(limit, messages)
}
