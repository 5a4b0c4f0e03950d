package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// The default backoff lasts for hours, which may be longer than a job's TTL or its topic's retention. A failing
// job must reach the dead-letter topic anyway. See ADR 19.

// builtInBackoff is also the value that queue create stores in a topic's settings.
var builtInBackoff = core.DefaultConfig(core.Machine{CPUs: 1, MemoryBytes: core.GiB}).Topics.QueueBackoff

// guardsFailingJobs reports whether the group's failing jobs are on their way to a dead-letter topic, with a
// default backoff.
func (q *queueGroup) guardsFailingJobs() bool {
	topic := q.config()
	if q.attemptsMax() == 0 || !q.hasDeadLetterTopic() || q.settings.Retry.Backoff(topic) != &topic.Backoff {
		return false
	}
	if _, stored := q.partition.Topic.Overrides[proto.TopicConfigQueueBackoffMs]; stored {
		return topic.Backoff == builtInBackoff
	}
	return topic.Backoff != core.Backoff{}
}

// guardedLifetime returns the age at which the topic deletes unfinished jobs. The ok result is false if it
// never does, or if the group doesn't guard its failing jobs.
func (q *queueGroup) guardedLifetime() (lifetime time.Duration, ok bool) {
	c := &q.partition.Topic.Config
	if c.KeepsUnfinished() || c.Cleanup == core.CleanupCompact {
		return 0, false
	}
	lifetime = c.EffectiveRetention()
	return lifetime, lifetime != core.DurationUnlimited && q.guardsFailingJobs()
}

// noteAppendTime remembers that the jobs in [base, end) were appended no earlier than the given time. First
// attempts are skipped, so that jobs that succeed cost nothing.
func (v *level) noteAppendTime(base, end int64, attempt uint16, appended int64) {
	if attempt == 1 || appended == 0 {
		return
	}
	if _, ok := v.queue.guardedLifetime(); !ok {
		return
	}
	for offset := base; offset < end; offset++ {
		v.appendTimes.put(v.window, offset, appended)
	}
}

// fitBackoff returns the backoff for a nacked job in a topic with the given lifetime, in milliseconds. The ok
// result is false if the job has no time for another attempt. The backoff may take half of the remaining time,
// because the attempt needs time too. A job of unknown age waits for the backoff's first delay.
func (v *level) fitBackoff(offset, wait int64, lifetime time.Duration) (fitted int64, ok bool) {
	appended, known := v.appendTimes.byOffset[offset]
	if !known {
		return min(wait, v.queue.firstBackoffMax()), true
	}
	remaining := lifetime - time.Duration(max(0, v.queue.shard().Age(appended)))
	return wait, wait <= remaining.Milliseconds()/2
}

// firstBackoffMax returns the default backoff's first delay with the most jitter, in milliseconds.
func (q *queueGroup) firstBackoffMax() int64 {
	topic := q.config()
	return topic.Backoff.After(1).Milliseconds() * int64(100+q.settings.Retry.JitterPercent(topic)) / 100
}
