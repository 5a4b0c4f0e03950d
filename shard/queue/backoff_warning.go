package queue

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A shard logs a burst of warnings when an application starts its workers, and then one per interval.
// Short-lived groups therefore can't flood the log.
const (
	backoffWarningBurst    = 10
	backoffWarningInterval = int64(time.Minute)
)

// warnIfNoBackoff warns once per group and topic if failed jobs are retried immediately, unless the
// topic or the group asks for that.
func (q *queueGroup) warnIfNoBackoff() {
	m, p := q.shard(), q.partition
	if q.warned || p.Number != 0 || q.attemptsMax() == 1 {
		return
	}
	backoff := q.settings.Retry.Backoff(q.config())
	setOnGroup := backoff != &q.config().Backoff
	_, setOnTopic := p.Topic.Overrides[proto.TopicConfigQueueBackoffMs]
	if *backoff != (core.Backoff{}) || setOnGroup || setOnTopic ||
		m.warningsUntil-m.Now > (backoffWarningBurst-1)*backoffWarningInterval {
		return
	}
	q.warned, m.warningsUntil = true, max(m.warningsUntil, m.Now)+backoffWarningInterval
	m.Ports.Log.Warn("a queue has no retry backoff, so a brief outage can use up a job's attempts; set queue.backoff.ms on the topic or the group",
		"topic", p.Topic.Name, "group", q.name)
}
