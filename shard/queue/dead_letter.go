package queue

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// Each priority level supplies the failed records for its own dead-letter writer.
var _ deadLetterSource = (*level)(nil)

// writeDeadLetters schedules the dead-letter writer of each level that has records to dead-letter.
func (q *queueGroup) writeDeadLetters() {
	for _, v := range q.levels {
		if v.window.DeadLettering() == 0 {
			continue
		}
		if v.deadLetters == nil {
			v.deadLetters = newDeadLetterWriter(q.partition, q.name, v)
		}
		v.deadLetters.schedule()
	}
}

// retryDeadLetters ends the backoff of the group's dead-letter writers, because their topic may have
// changed.
func (q *queueGroup) retryDeadLetters() {
	for _, v := range q.levels {
		if v.deadLetters != nil {
			v.deadLetters.retryNow()
		}
	}
}

// DeadLetterTopic returns where a group's failed jobs in this partition go, or "" for nowhere.
func (p *Partition) DeadLetterTopic(group string) string {
	settings := p.shard.settingsOf(group)
	return settings.Retry.DeadLetterTopic(p.Topic)
}

// endDeadLetters stops the group's dead-letter writers after its windows have been deleted or
// replaced. Otherwise a write that is still in flight could settle records in a new window.
func (q *queueGroup) endDeadLetters() {
	for _, v := range q.levels {
		if v.deadLetters != nil {
			v.deadLetters.End()
			v.deadLetters = nil
		}
	}
}

func (v *level) Pending(list []window.DeadLetteringRecord, number uint64,
	limit int) []window.DeadLetteringRecord {
	return v.window.AppendDeadLettering(list, number, limit)
}

func (v *level) ProducerID() core.ProducerID {
	return deadLetterProducer(v.queue.partition.ID, v.queue.name, v.window.Identity())
}

func (v *level) Resolve(ops []window.Op) {
	for _, op := range ops {
		v.add(op)
	}
}
