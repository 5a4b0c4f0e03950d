package core

// FollowTopic is the default of the queue group settings that override a topic's. It is not a valid
// topic name, so it differs from every value of dead.letter.topic, including the empty one.
const FollowTopic = "@topic"

// GroupRetryPolicy holds the settings with which a queue group overrides those of its topics. The
// zero value overrides none.
type GroupRetryPolicy struct {
	deliveriesMax   override[int]
	jitterPercent   override[int]
	deadLetterTopic override[string]
	backoff         override[Backoff]
}

// override is a group's value for a topic setting. The value is zero unless set is true.
type override[T any] struct {
	set   bool
	value T
}

func (o *override[T]) fields() (set *bool, value any) { return &o.set, &o.value }

// overridingField is implemented by every override.
type overridingField interface {
	fields() (set *bool, value any)
}

// DeliveriesMax returns the group's queue.max.deliveries in a topic.
func (p *GroupRetryPolicy) DeliveriesMax(topic *QueueConfig) int {
	if p.deliveriesMax.set {
		return p.deliveriesMax.value
	}
	return topic.DeliveriesMax
}

// Backoff returns the group's queue.backoff.ms in a topic.
func (p *GroupRetryPolicy) Backoff(topic *QueueConfig) *Backoff {
	if p.backoff.set {
		return &p.backoff.value
	}
	return &topic.Backoff
}

// JitterPercent returns the group's queue.backoff.jitter.percent in a topic.
func (p *GroupRetryPolicy) JitterPercent(topic *QueueConfig) int {
	if p.jitterPercent.set {
		return p.jitterPercent.value
	}
	return topic.JitterPercent
}

// DeadLetterTopic returns where the group's failed jobs from a topic go, or "" for nowhere. Jobs that
// fail in the group's own dead-letter topic follow that topic's setting, so that they don't loop.
func (p *GroupRetryPolicy) DeadLetterTopic(topic *Topic) string {
	if own := &p.deadLetterTopic; own.set && own.value != topic.Name {
		return own.value
	}
	return topic.Config.Queue.DeadLetterTopic
}

// OwnDeadLetterTopic returns the topic that the group's own setting names, or "".
func (p *GroupRetryPolicy) OwnDeadLetterTopic() string { return p.deadLetterTopic.value }
