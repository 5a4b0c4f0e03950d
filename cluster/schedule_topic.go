package cluster

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// scheduleSettings configure a schedule topic, the internal topic that holds delayed messages.
// Retention is off, because the scheduler advances the log start itself. Timestamps come from the
// broker, because delays are measured from them. On overload, producers are slowed down instead of
// rejected.
var scheduleSettings = []Setting{{"durability", "sync"}, {"message.timestamp.type", "append"},
	{"producer.overload", "delay"}, {"retention.bytes", "unlimited"}, {"retention.ms", "unlimited"},
	{"segment.bytes", "32MB"}}

// PlanAutoCreate is like PlanCreate, for a topic that is auto-created when a client names it. This
// is the only way to create a schedule topic, which shares its topic's replication factor and is
// deleted with it.
func (m *Metadata) PlanAutoCreate(name string, id core.TopicID, rules Rules) (*TopicCreate,
	*proto.Error) {
	target, ok := proto.ScheduledFor(name)
	if !ok {
		return m.PlanCreate(&proto.CreateTopicRequest{Name: name}, id, rules)
	}
	topic, err := m.topicNamed(target, core.TopicID{})
	if err != nil {
		return nil, err
	}
	if err := m.checkNameUnused(name); err != nil {
		return nil, err
	}
	c := &TopicCreate{Topic: id, Name: name, Partitions: 1, Replicas: uint16(topic.Replicas),
		Leader: rules.Node, Overrides: scheduleSettings}
	if c.Placement, err = m.place(1, &core.Topic{Replicas: topic.Replicas}, rules); err != nil {
		return nil, err
	}
	return c, m.Allowed(c)
}
