package queue

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// A new job is leased early: before it is committed, so that the job and its first attempt count share one
// commit (docs/adr/0019-queues.md). The worker gets the job once the count is committed. The count
// follows the job in the partition's log, so by then the job is committed too.

// earlyWritesMax bounds a partition's early lease writes in flight. Later jobs wait for one of them, so a
// partition that has lost its quorum doesn't take all of a subscription's deliveries.
const earlyWritesMax = grantsPerSubscriptionMax / 2

// BatchAppended implements port.BatchWatcher.
func (p *Partition) BatchAppended(b *port.Batch) {
	if p.archiver != nil {
		p.archiver.BatchAppended(b)
	}
	p.appending = int64(b.Span)
	p.refreshSettings() // a filter that has just been replaced must end before this batch
	p.appending = 0
	if !p.appended && slices.ContainsFunc(p.list, (*queueGroup).leasesEarly) {
		p.appended, p.shard.appended = true, append(p.shard.appended, p)
	}
}

// leasesEarly reports whether the group may lease jobs that are not committed yet.
//
// With queue.attempts=relaxed, a delivery waits for no commit. Below durability sync, only the lease needs
// an fsync. A job with a single attempt must not lose it to an outage that began before the job was sent.
func (q *queueGroup) leasesEarly() bool {
	return len(q.workers.consumers) > 0 && q.config().Attempts != core.QueueAttemptsRelaxed &&
		q.partition.Topic.Config.Durability == core.DurabilitySync && q.attemptsMax() != 1
}

// leaseNewJobs leases the jobs that the store is about to write and replicate. It leaves a frame that is
// still collecting batches for a later turn, so that the jobs of one commit share one delivery. It
// reports whether there were new jobs.
func (m *Shard) leaseNewJobs() bool {
	waiting := len(m.appended)
	m.appended = slices.DeleteFunc(m.appended, func(p *Partition) bool {
		if !p.Retired && p.leasing < earlyWritesMax && p.Replica.TryCloseFrame(m.Now) {
			p.offerNewJobs()
		}
		return p.Retired || !p.appended
	})
	if len(m.appended) == waiting {
		return false
	}
	m.Leasable.Serve(m.MayReadMore)
	return true
}

// offerNewJobs lets the groups lease up to the end of the log, or up to the first open transaction.
func (p *Partition) offerNewJobs() {
	p.appended, p.earlyEnd = false, p.Replica.LogEndOffset()
	if p.Transactions != nil {
		p.earlyEnd = min(p.earlyEnd, p.Transactions.ReadLimit())
	}
	for _, q := range p.list {
		q.enqueue()
	}
}

// readLimit returns the offset at which the group's deliveries and scans stop reading.
func (q *queueGroup) readLimit() core.Offset {
	stable := q.partition.StableOffset()
	if end := q.partition.earlyEnd; end > stable && q.leasesEarly() {
		return end
	}
	return stable
}

// jobsEnd returns the offset below which the group may lease jobs.
func (q *queueGroup) jobsEnd() int64 {
	if limit := q.readLimit(); limit > q.partition.StableOffset() {
		return int64(limit)
	}
	return int64(q.partition.RecordsEnd())
}

// reportable limits a window's offset to the high watermark if only early leasing has taken it further.
// Clients must not learn of offsets that the log may still lose.
func (p *Partition) reportable(offset int64) int64 {
	if offset > int64(p.earlyEnd) {
		return offset
	}
	return min(offset, int64(p.HighWatermark()))
}

// committedCounts counts the level's jobs, without those that are not committed yet.
func (v *level) committedCounts() window.Counts {
	return v.window.CountsBelow(v.queue.partition.reportable(v.window.High()))
}
