package cluster

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// scheduleSettings are those of a schedule topic. Its scheduler moves the log start, delays count
// from the broker's time, and producers wait for it rather than being refused.
var scheduleSettings = []Setting{{"durability", "sync"}, {"message.timestamp.type", "append"},
	{"producer.overload", "delay"}, {"retention.bytes", "unlimited"}, {"retention.ms", "unlimited"},
	{"segment.bytes", "32MB"}}

// PlanNamed is PlanCreate for a topic that is made because somebody has asked for its name. That is
// the only way to a schedule topic, which has the replication factor of its topic and is deleted
// with it.
func (m *Metadata) PlanNamed(name string, id core.TopicID, rules Rules) (*TopicCreate,
	*proto.Error) {
	target, ok := proto.ScheduledFor(name)
	if !ok {
		return m.PlanCreate(&proto.CreateTopicRequest{Name: name}, id, rules)
	}
	topic, err := m.topicNamed(target, core.TopicID{})
	if err != nil {
		return nil, err
	}
	if err := m.topicFree(name); err != nil {
		return nil, err
	}
	c := &TopicCreate{Topic: id, Name: name, Partitions: 1, Replicas: uint16(topic.Replicas),
		Leader: rules.Node, Overrides: scheduleSettings}
	if c.Placement, err = m.place(1, &core.Topic{Replicas: topic.Replicas}, rules); err != nil {
		return nil, err
	}
	return c, m.Allowed(c)
}
