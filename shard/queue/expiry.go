package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/expiry"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// expiredClaim goes through the records reserved for a delivery. It finishes those that must not be
// delivered, such as expired ones.
type expiredClaim struct {
	level *level
	span  window.Span
	ended int
}

// skipExpired finishes a delivery's expired records without delivering them. Each time all records
// of a delivery have expired, it checks twice as many of the following records. Otherwise a worker
// that takes one job at a time would need a read for every job in an expired backlog. The same
// applies to the records of aborted transactions.
func (v *level) skipExpired(span window.Span, r *segment.Read) {
	if r.AbortedBytes == 0 && !expiry.MayContainExpired(v.queue.partition.Partition, r) ||
		v.endExpired(span, r) < span.Records || v.queue.recoveringLocks() {
		v.expiredRun = 0
		return
	}
	limits := v.claimLimits(int64(v.expiredRun))
	limits.End, limits.WindowMax, limits.AttemptsMax = int64(r.Next), v.windowMax(), 0
	ahead, _ := v.window.Claim(&limits, nil)
	v.expiredRun = min(v.expiredRun+span.Records+v.endExpired(ahead, r), queueGrantRecordsMax)
	v.window.Unclaim(ahead.Tag, ahead.Base, ahead.Next)
}

// endExpired finishes the records that were reserved for a delivery but must not be delivered:
// those that have expired or were replayed for another group, and the gaps left by dropped
// duplicates and aborted transactions. It returns how many it finished.
func (v *level) endExpired(span window.Span, r *segment.Read) int {
	c := expiredClaim{level: v, span: span}
	for batch := range expiry.Batches(r) {
		switch old := batch.NextOffset() <= int64(r.Expired); {
		case batch.NextOffset() <= span.Base || batch.BaseOffset() >= span.Next:
		case batch.Count() == 0:
			c.end(batch.BaseOffset(), batch.NextOffset(), false)
		case batch.HasAttributes():
			c.endRecords(batch, old)
		case old:
			c.end(batch.BaseOffset(), batch.NextOffset(), true)
		}
	}
	return c.ended
}

// endRecords checks each record of a batch. The old argument is true if the batch is older than the
// topic's TTL.
func (c *expiredClaim) endRecords(batch proto.Batch, old bool) {
	m, at := c.level.queue.partition.Shard, max(batch.BaseOffset(), c.span.Base)
	it := &m.Records
	for it.Reset(batch, core.DecompressedBytesMax); at < c.span.Next && it.Next(); {
		if r := it.Record(); r.Offset >= at {
			c.end(at, r.Offset, false)
			switch at = r.Offset + 1; {
			case c.level.queue.isForOtherGroup(r):
				c.end(r.Offset, at, false)
			case old || expiry.Expired(m, r):
				c.end(r.Offset, at, true)
			}
		}
	}
	if it.Err() == nil {
		c.end(at, batch.NextOffset(), false)
	}
}

// isForOtherGroup reports whether a record is a job that was replayed for another queue group.
func (q *queueGroup) isForOtherGroup(r *proto.Record) bool {
	only := proto.ReplayGroupOf(r.Headers)
	return len(only) > 0 && string(only) != q.name
}

// end finishes the reserved records in [from, to) without delivering them. They have either expired
// or are skipped by this group.
func (c *expiredClaim) end(from, to int64, expired bool) {
	v, q := c.level, c.level.queue
	for from < to {
		base, end, attempts := v.window.Claimed(c.span.Tag, from, min(to, c.span.Next))
		if base >= end {
			return
		}
		c.ended += v.window.Close(c.span.Tag, base, end)
		if expired {
			q.count(progress.QueueCounts{Expired: uint64(end - base)})
		}
		if expired && q.deadLettersExpired(attempts) {
			v.failExpired(base, end, attempts)
		} else {
			v.add(window.Op{Kind: window.Settle, Base: base, Next: end})
		}
		from = end
	}
}

// deadLettersExpired reports whether a job that expires after the given number of attempts is dead-lettered.
func (q *queueGroup) deadLettersExpired(attempts uint16) bool {
	return q.partition.Topic.Config.Message.Expired == core.ExpiredDeadLetter || attempts > 0 && q.hasDeadLetterTopic()
}

// jobsBelow returns the number of unsettled jobs below an offset that no earlier trim has counted.
func (v *level) jobsBelow(offset core.Offset) int64 {
	if offset <= v.trimmed {
		return 0
	}
	jobs := v.window.Unsettled(int64(offset)) - v.window.Unsettled(int64(v.trimmed))
	// With a filter, only some of the unscanned records were jobs. An estimate never hides a loss.
	skipped := v.queue.filter.sample.skipped(int64(offset) - max(v.window.High(), int64(v.trimmed)))
	return max(jobs-skipped, min(jobs, 1))
}

// countRemoved counts records that left the log before they were settled, and reports those that are lost. An
// expired job is lost only if it was dead, because it was then waiting for an operator. The unexpired jobs are among
// the unsettled ones, and the dead jobs may be.
func (q *queueGroup) countRemoved(unsettled, unexpired, dead uint64) {
	c, lost := &q.partition.Topic.Config, unsettled
	if c.Message.Expired == core.ExpiredDrop && unexpired < unsettled {
		q.count(progress.QueueCounts{Expired: unsettled - unexpired})
		lost = unexpired
	}
	if c.AgesOutOnlyDroppedJobs() && c.RetentionUnfinished != core.UnfinishedDelete {
		lost = max(lost, dead)
	}
	if lost > 0 && q.runsJobsHere() { // the other cluster may have finished them, and reports its own losses
		q.count(progress.QueueCounts{Trimmed: lost})
		q.shard().ReportLoss(port.LossOfJobs, q.name, lost)
		q.shard().Ports.Log.Warn("unfinished jobs were deleted by retention or a trim",
			"group", q.name, "topic", q.partition.Topic.Name, "partition", q.partition.Number,
			"jobs", lost)
	}
}
