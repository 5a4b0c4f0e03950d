package queue

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// count adds to the counters of the group and the shard.
func (q *queueGroup) count(c progress.QueueCounts) {
	q.counts.Add(&c)
	q.shard().Counts.Add(&c)
}

// GroupStats returns a group's statistics in the partition, or false if it is not a queue group
// here.
func (p *Partition) GroupStats(name string) (progress.QueueStats, bool) {
	q := p.byName[name]
	if q == nil || !q.started() {
		return progress.QueueStats{}, false
	}
	return q.stats(), true
}

// HasWorkers reports whether a worker of the group leases from the partition.
func (p *Partition) HasWorkers(name string) bool {
	q := p.byName[name]
	return q != nil && len(q.workers.consumers) > 0
}

// stats returns the group's statistics in the partition.
func (q *queueGroup) stats() progress.QueueStats {
	g := progress.QueueStats{QueueCounts: q.counts, Windows: 1, DeadNow: q.spans().Jobs()}
	q.countGaps()
	var unread int64 // every level reads the same records, so they count once
	for _, v := range q.levels {
		w, c := v.window, v.committedCounts()
		unread = max(unread, int64(c.Unadmitted)+v.jobsAfterWindow())
		g.Ready += int64(c.Ready + c.KeyWaiting)
		g.Records = max(g.Records, int64(c.Records))
		g.Leased += int64(c.Leased)
		g.Delayed += int64(w.Delayed())
		g.DeadLetteringNow += int64(w.DeadLettering())
		g.DeadNow += int64(w.Dead())
		g.KeyWaiting += int64(c.KeyWaiting)
		if v.full() {
			g.WindowsFull = 1
		}
	}
	g.Ready += unread
	if len(q.workers.consumers) == 0 {
		g.IdleNanos = q.shard().Now - q.workers.idleSince
	}
	if q.keepsTooMuchOverhead() {
		g.Oversized = 1
	}
	switch q.holdReason() {
	case proto.QueueHoldNone:
	case proto.QueueHoldPaused:
		g.Paused = 1
	case proto.QueueHoldBreaker:
		g.BreakerOpen = 1
	default:
		g.Limited = 1
	}
	return g
}

// full reports whether this priority level's window has reached its size limit. It then accepts no
// new records until some of its records are settled.
func (v *level) full() bool {
	w, q, limits := v.window, v.queue, v.claimLimits(1)
	if w.Ready()+w.Unadmitted() > 0 {
		return w.LeasesLeft(&limits) <= 0
	}
	return int64(q.partition.RecordsEnd()) > w.High() && w.Records() >= v.windowMax()
}
