package cluster

import (
	"maps"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

const keyTiered = "remote.storage.enable"

// countTopic adds a topic to the totals (sign 1) or subtracts it (sign -1).
func (m *Metadata) countTopic(topic *core.Topic, sign int) {
	m.footprint.add(topic, sign)
	m.countFactor(topic, sign)
	if tieredByOwnSetting(topic) {
		m.tieredByOwn += sign
	}
	if topic.Config.Remote.Enabled && !core.TopicReserved(topic.Name) {
		m.tieredTopics += sign
	}
}

// tieredByOwnSetting reports whether a topic is tiered other than by a default. A default applies to
// dead-letter topics anyway, and may be different when a standalone broker replays its log.
func tieredByOwnSetting(topic *core.Topic) bool {
	_, own := topic.Overrides[keyTiered]
	return own && topic.Config.Remote.Enabled
}

// tierDeadLetterTopics tiers the topics that can receive a tiered topic's failed jobs, which a restore would
// otherwise lose. They include every queue group's own dead-letter topic, because any group can start to
// consume the topic without a change to the metadata.
func (m *Metadata) tierDeadLetterTopics(source *core.Topic, change *Change) {
	if m.featureLevel < core.LevelJobs || !tieredByOwnSetting(source) {
		return
	}
	m.tierUnlessSet(source.Config.Queue.DeadLetterTopic, change)
	for name := range m.untieredTargets.all {
		m.tierUnlessSet(name, change)
	}
}

// countGroupTarget adds a queue group's own dead-letter topic to m.groupTargets (sign 1) or subtracts it (sign -1).
func (m *Metadata) countGroupTarget(name string, sign int) {
	if name != "" {
		m.groupTargets = withCount(m.groupTargets, name, sign)
		m.updateUntieredTarget(name)
	}
}

// updateUntieredTarget brings a topic's entry in m.untieredTargets up to date.
func (m *Metadata) updateUntieredTarget(name string) {
	m.untieredTargets = m.untieredTargets.without(name)
	if m.groupTargets.value(name) == 0 {
		return
	}
	if topic, exists := m.byName.get(name); exists {
		if _, own := topic.Overrides[keyTiered]; !own {
			m.untieredTargets = m.untieredTargets.with(name, struct{}{})
		}
	}
}

// tierGroupDeadLetterTopic tiers a queue group's new dead-letter topic if any topic is tiered.
func (m *Metadata) tierGroupDeadLetterTopic(name string, change *Change) {
	if m.tieredByOwn > 0 {
		m.tierUnlessSet(name, change)
	}
}

// tierUnlessSet tiers a topic and its chain of dead-letter topics, up to the first that has its own setting.
func (m *Metadata) tierUnlessSet(name string, change *Change) {
	before, exists := m.byName.get(name)
	if !exists {
		return
	}
	if _, own := before.Overrides[keyTiered]; own {
		return
	}
	after := *before
	after.Overrides = map[string]string{keyTiered: "true"}
	maps.Copy(after.Overrides, before.Overrides)
	after.Config = m.config(&after)
	m.topicPut(&after, before.Config.Queue.DeadLetterTopic)
	change.Tiered = append(change.Tiered, &after)
	m.tierArchive(&after, change)
	m.tierUnlessSet(after.Config.Queue.DeadLetterTopic, change)
}

// tieringErrors checks a planned change of a topic's settings against the rules for tiered topics.
func (m *Metadata) tieringErrors(before, after core.TopicConfig) core.ConfigErrors {
	if m.featureLevel < core.LevelTiering {
		return nil
	}
	if after.Remote.Enabled && !before.Remote.Enabled && m.options.NoBucket {
		return core.ConfigErrors{{Key: keyTiered, Value: "true",
			Problem: "this node has no bucket: set remote.url to the same place on every node, and restart the nodes"}}
	}
	return cleanupErrors(before, after)
}

// cleanupErrors keeps a tiered topic's cleanup policy fixed, because the policy decides whether the
// topic's records may leave the local disk.
func cleanupErrors(before, after core.TopicConfig) core.ConfigErrors {
	if !before.Remote.Enabled || before.Cleanup == after.Cleanup {
		return nil
	}
	return core.ConfigErrors{{Key: "cleanup.policy", Value: after.Cleanup.String(),
		Problem: "the policy of a tiered topic cannot be changed from " + before.Cleanup.String() +
			": create a new topic, or set remote.storage.enable=false first (messages that are already offloaded are never compacted)"}}
}

// cleanupAllowed repeats the check of the cleanup policy when a command is applied, since another
// command may have tiered the topic in the meantime. It ignores a standalone broker's defaults,
// which may be different when the log is replayed.
func (m *Metadata) cleanupAllowed(before *core.Topic, after core.TopicConfig) *proto.Error {
	if _, own := before.Overrides[keyTiered]; !own && m.defaults == nil {
		return nil
	}
	return topicConfigError(before.Name, cleanupErrors(before.Config, after))
}
