package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/expiry"
	"github.com/pulsemq/pulsemq/shard/progress"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// A topic with a TTL, or with retention.unfinished=delete, deletes unfinished jobs at some age: their lifetime. A job
// that has failed must not disappear that way, so retention waits until it has been copied. The sweeper dead-letters
// the failing jobs that reach the end of their lifetime, and the archiver moves the dead ones. See ADR 19.

// lifetime returns the age at which a topic deletes unfinished jobs. The ok result is false if it never does.
func lifetime(c *core.TopicConfig) (age time.Duration, ok bool) {
	if c.KeepsUnfinished() || c.Cleanup == core.CleanupCompact {
		return 0, false
	}
	age = c.EffectiveRetention()
	return age, age != core.DurationUnlimited
}

// failedJobsHold is RetentionHold for a topic that doesn't keep all unfinished jobs. It looks at each job of a window, but
// usually stops at the first one.
func (p *Partition) failedJobsHold() core.Offset {
	c, hold := &p.Topic.Config, segment.NoHold
	if _, limited := lifetime(c); !limited || c.Mirror { // a mirror gets the copies from its source
		return hold
	}
	keep := func(offset int64, found bool) {
		if found {
			hold = min(hold, core.Offset(offset))
		}
	}
	for _, group := range p.Offsets.Table.QueueNames() {
		mayDeadLetter := p.shard.view() == nil || p.DeadLetterTopic(group) != ""
		for _, w := range p.Offsets.Table.Windows(group) {
			if mayDeadLetter {
				keep(w.OldestFailing())
			}
			if c.RetentionUnfinished != core.UnfinishedDelete {
				keep(w.OldestDead())
			}
		}
	}
	return hold
}

// guardsFailingJobs reports whether retention waits for the group to dead-letter its failing jobs.
func (q *queueGroup) guardsFailingJobs() bool {
	_, limited := lifetime(&q.partition.Topic.Config)
	return limited && q.hasDeadLetterTopic()
}

// endOutlived dead-letters the failing jobs of a read that have reached the end of their lifetime, and returns their
// number. A job that is running may finish its attempt.
func (v *level) endOutlived(r *segment.Read) (ended int) {
	q, below := v.queue, int64(r.Expired)
	if age, _ := lifetime(&q.partition.Topic.Config); r.FirstAppendTime == 0 { // compaction has removed them
		below = int64(r.Next)
	} else if q.shard().Age(r.FirstAppendTime) >= int64(age) {
		for first := range expiry.Batches(r) { // the ages of the other batches are unknown
			below = max(below, first.NextOffset())
			break
		}
	}
	if below <= int64(r.Offset) {
		return 0
	}
	v.window.TakeBetweenAttempts(int64(r.Offset), below, q.attemptsMax(), func(offset int64, attempts uint16) {
		v.failExpired(offset, offset+1, attempts)
		ended++
	})
	q.count(progress.QueueCounts{Expired: uint64(ended)})
	return ended
}

// failExpired permanently fails jobs that have expired. Each keeps the error of its last attempt.
func (v *level) failExpired(base, end int64, attempts uint16) {
	if attempts == 0 || !v.window.HasLastErrors() {
		v.failPermanently(base, end, attempts, window.TTLExpired, "")
		return
	}
	for offset := base; offset < end; offset++ {
		v.failPermanently(offset, offset+1, attempts, window.TTLExpired, v.window.LastError(offset))
	}
}
