package progress

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// queueSums holds the queue group metrics of a lag pass. Individually reported groups are keyed by
// their Lag.
type queueSums struct {
	bySum  map[*Lag]*QueueStats
	others QueueStats
}

// addQueue adds a queue group's metrics for one partition. It returns false for any other group.
func (l *lagPass) addQueue(p *Log, group string, lag int64) (activity, bool) {
	if p.Queues == nil {
		return activity{}, false
	}
	if stats, ok := p.Queues.GroupStats(group); ok {
		stats.LagWithoutJobs = max(0, lag-stats.Ready)
		l.queueSum(group).add(&stats)
		return queueActivity(&stats), true
	}
	return activity{}, false
}

// riskFraction is how much of a retention limit unfinished jobs may use before they are at risk.
const riskFraction = 0.75

// addRetention updates two metrics of a queue group: whether retention may soon delete unfinished
// jobs, and whether unfinished jobs are holding retention back. The age argument is the age of the
// group's oldest unfinished job in the partition.
func (l *lagPass) addRetention(p *Log, g *lagging, age time.Duration) {
	c := &p.Topic.Config
	if p.Table.Window(g.group) == nil || c.Cleanup == core.CleanupCompact {
		return
	}
	// The size of the unfinished jobs is estimated from their share of the offsets.
	start, end := p.Replica.LogStartOffset(), p.HighWatermark()
	bytesFrom := func(offset int64) int64 {
		share := float64(int64(end)-offset) / float64(max(1, end-start))
		return int64(float64(p.Replica.TotalBytes()) * min(1, max(0, share)))
	}
	bytes := bytesFrom(int64(g.at))
	if c.RejectsProducers() {
		bytes = p.Table.UnfinishedBytes(g.group, bytesFrom)
		if float64(bytes) >= riskFraction*float64(c.RetentionBytes) { // retries don't fill a queue
			bytes = p.Table.UnfinishedBytes(g.group, func(offset int64) int64 {
				return p.Replica.RecordBytesFrom(max(start, core.Offset(offset)))
			})
		}
	}
	agesOut := !c.KeepsUnfinished() && !c.AgesOutOnlyDroppedJobs()
	if float64(bytes) >= riskFraction*float64(c.RetentionBytes) ||
		agesOut && float64(age) >= riskFraction*float64(c.RetentionTime) {
		l.queueSum(g.group).AtRisk++
	}
	if c.KeepsUnfinished() && age > c.RetentionTime {
		l.queueSum(g.group).Retaining++
		if !c.Mirror && (p.Queues == nil || !p.Queues.HasWorkers(g.group)) {
			l.queueSum(g.group).Abandoned++
		}
	}
}

// queueSum returns the sum that a queue group is added to.
func (l *lagPass) queueSum(group string) *QueueStats {
	sum := l.sum(group)
	if sum == &l.others {
		return &l.queues.others
	}
	if l.queues.bySum[sum] == nil {
		l.queues.bySum[sum] = &QueueStats{Group: group}
	}
	return l.queues.bySum[sum]
}

// evict adds a group that is no longer reported individually to the others.
func (s *queueSums) evict(sum *Lag) {
	if g := s.bySum[sum]; g != nil {
		s.others.add(g)
		delete(s.bySum, sum)
	}
}

// reported returns the individually reported queue groups, in the order of sums.
func (s *queueSums) reported(sums []*Lag) (list []QueueStats) {
	for _, sum := range sums {
		if g := s.bySum[sum]; g != nil {
			list = append(list, *g)
		}
	}
	return list
}
