package queue

import (
	"cmp"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// CountHarm adds the harm that a change would do to the groups that it affects. Retention would then delete the
// messages below deletedBelow. It returns the number of those groups' unfinished jobs, including the dead ones.
func (p *Partition) CountHarm(c *mail.HarmQuery, deletedBelow core.Offset, h *mail.Harm) (jobs int64) {
	p.refreshSettings()
	for _, q := range p.list {
		if !q.started() || c.Group != "" && c.Group != q.name {
			continue
		}
		stats := q.stats()
		live := stats.Ready + stats.Leased + stats.Delayed
		unfinished := live + stats.DeadLetteringNow + stats.DeadNow
		jobs += unfinished
		h[mail.DeletedJobs] += min(unfinished, max(int64(deletedBelow)-q.oldestUnfinished(), 0))
		if c.Has(mail.RiskOrder) || c.Has(mail.RiskMovedKeys) && q.settings.Order == core.QueueOrderKey {
			h[mail.OvertakenJobs] += live
		}
		if c.Has(mail.RiskAttempts) {
			h[mail.ExhaustedJobs] += q.exhaustedBy(c)
		}
		if c.Has(mail.RiskFilter) {
			q.countFilterChange(c, live, h)
		}
	}
	return jobs
}

// UnfinishedIn returns the largest number of unfinished jobs that a group has in [from, next).
func (p *Partition) UnfinishedIn(from, next core.Offset) (jobs int64) {
	for _, q := range p.list {
		jobs = max(jobs, q.unfinishedBelow(int64(next))-q.unfinishedBelow(int64(from)))
	}
	return jobs
}

// unfinishedBelow counts the jobs below an offset that hold back retention.
func (q *queueGroup) unfinishedBelow(offset int64) (jobs int64) {
	var unread int64 // every level reads the same records, so they count once
	for _, v := range q.levels {
		w := v.window
		jobs += w.DeadIn(w.Start(), min(w.Low(), offset)) + w.Unsettled(min(w.High(), offset))
		unread = max(unread, offset-w.High())
	}
	return jobs + unread
}

func (q *queueGroup) oldestUnfinished() int64 {
	oldest := int64(math.MaxInt64)
	for _, v := range q.levels {
		oldest = min(oldest, v.window.Oldest())
	}
	for _, span := range q.spans() {
		oldest = min(oldest, span.Base)
	}
	return oldest
}

// exhaustedBy counts the jobs that would have no attempt left after a change of queue.max.deliveries.
func (q *queueGroup) exhaustedBy(c *mail.HarmQuery) (jobs int64) {
	limit := cmp.Or(int(c.DeliveriesMax), q.config().DeliveriesMax)
	if c.Group == "" { // the group may override the topic's new limit
		limit = q.settings.Retry.DeliveriesMax(&core.QueueConfig{DeliveriesMax: limit})
	}
	if limit >= min(window.AttemptsMax, q.settings.Retry.DeliveriesMax(q.config())) {
		return 0
	}
	for _, v := range q.levels {
		jobs += v.window.ExhaustedBy(uint16(limit))
	}
	return jobs
}

// countFilterChange follows changedFilters: the first filter of a group that has not run applies to its whole backlog.
// Without a backlog, that filter only completes the setup of the group.
func (q *queueGroup) countFilterChange(c *mail.HarmQuery, live int64, h *mail.Harm) {
	beingSetUp := q.filter.history.unfiltered && !q.hasRun()
	if beingSetUp || c.Has(mail.RiskDropBacklog) {
		h[mail.SkippedJobs] += live
	}
	if !beingSetUp {
		h[mail.RefilteredPartitions]++
	}
}
