package queue

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A group that a mirror copies gets no jobs before the promotion, because the source runs them. Its workers stay
// members of the group, and retry their LEASE requests. The first request still starts the group, which is how a
// mirror creates it.

// checkHeld returns an error if a group must wait for the topic's promotion.
func (p *Partition) checkHeld(group string) *proto.Error {
	if !p.Topic.Config.HoldsGroup(group) {
		return nil
	}
	return port.HeldGroup(group, p.Topic)
}

// stopIfHeld ends the consumers that had started before a mirror began to copy their group.
func (q *queueGroup) stopIfHeld() {
	if err := q.partition.checkHeld(q.name); err != nil {
		q.failConsumers(err)
	}
}
