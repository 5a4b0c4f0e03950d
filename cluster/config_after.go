package cluster

import (
	"maps"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// TopicConfigAfter returns the topic that a request changes, and the configuration that it would then have. Unlike
// PlanAlter, it looks at no other topic, so its errors reveal nothing about them.
func (m *Metadata) TopicConfigAfter(r *proto.AlterTopicRequest) (*core.Topic, core.TopicConfig, *proto.Error) {
	before, err := m.topicNamed(r.Name, r.TopicID)
	if err != nil {
		return nil, core.TopicConfig{}, err
	}
	set, errs := parseTopicSettings(r.Set, r.Unset)
	after := *before
	after.Overrides = maps.Clone(before.Overrides)
	for _, key := range r.Unset {
		delete(after.Overrides, key)
	}
	maps.Copy(after.Overrides, set)
	_, invalid := core.ParseTopicConfig(after.Overrides, m.Defaults())
	if err := topicConfigError(before.Name, append(errs, invalid...)); err != nil {
		return nil, core.TopicConfig{}, err
	}
	return before, m.config(&after), nil
}

// QueueConfigAfter returns a queue group's configuration before and after a request. It ignores invalid settings,
// which PlanQueue rejects. The result has filter.backlog only if the request sets it.
func (m *Metadata) QueueConfigAfter(r *proto.AlterQueueRequest) (before, after core.QueueGroupConfig) {
	before = core.QueueGroupDefaults()
	given := map[string]string{}
	if g, known := m.queueGroups.get(r.Group); known {
		before = g.Config
		maps.Copy(given, g.Overrides)
	}
	delete(given, "filter.backlog")
	for _, key := range r.Unset {
		delete(given, key)
	}
	for _, setting := range r.Set {
		given[setting.Key] = setting.Value
	}
	g, _ := core.ParseQueueGroup(r.Group, given)
	return before, g.Config
}
