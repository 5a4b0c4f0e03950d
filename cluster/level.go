package cluster

import (
	"fmt"
	"maps"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// levelOf returns the lowest feature level at which a command may be written.
func levelOf(c Command) core.Level {
	if c.kind() == kindNodeStartHistory || c.kind() == kindGuarded {
		return core.LevelSafeguards
	}
	if c.kind() == kindTopicCreatePinned || c.kind() == kindTopicAlterPinned || c.kind() == kindPartitionRepin {
		return core.LevelRecovery
	}
	if c.kind() == kindLeaderRacksSet || c.kind() == kindTopicUnpin {
		return core.LevelHandover
	}
	if c.kind() == kindRemoteSet {
		return core.LevelTiering
	}
	if c.kind() == kindNodeMaintenance {
		return core.LevelOperations
	}
	if c.kind() == kindNodeDowntime {
		return core.LevelJobs
	}
	if alter, ok := c.(*AccessAlter); ok {
		return alter.Level()
	}
	if alter, ok := c.(*QueueAlter); ok {
		return alter.level()
	}
	if create, ok := c.(*TopicCreate); ok {
		if _, scheduled := proto.ScheduledFor(create.Name); scheduled {
			return core.LevelQueues
		}
		if core.IsArchiveTopic(create.Name) {
			return core.LevelOperations
		}
		if create.Name == core.TransactionsTopic {
			return core.LevelTransactions
		}
	}
	if c.kind() >= kindNodeStart && c.kind() != kindFeatureFinalizeLater {
		return core.LevelCluster
	}
	return core.LevelFirst
}

// Allowed returns an error if a command needs a higher feature level than the finalized one. Older
// builds may still be started on this data, and could not read such a command. Call Allowed before
// writing the command.
func (m *Metadata) Allowed(c Command) *proto.Error {
	finalized := m.FeatureLevel()
	if level := levelOf(c); level > finalized {
		return proto.CodeInvalidRequest.Errorf(
			"this operation requires feature %v, but the finalized level is %v: run pulsectl upgrade finalize first; after that, older releases cannot start on this data",
			level, finalized)
	}
	return nil
}

// Readable returns an error if this build does not support the finalized feature level.
func (m *Metadata) Readable() error {
	if m.featureLevel > core.LevelNewest {
		return fmt.Errorf("the stored data is at feature %v, but pulsemq %s supports levels up to %d: start a newer version",
			m.featureLevel, core.Release, core.LevelNewest)
	}
	return nil
}

// featureFinalize raises the feature level, provided that every node supports it.
func (m *Metadata) featureFinalize(level core.Level, change *Change) *proto.Error {
	for _, n := range m.nodes {
		if n.Level != 0 && n.Level < level {
			return proto.CodeInvalidRequest.Errorf(
				"feature %v cannot be finalized: node %d supports levels up to %d; upgrade it first",
				level, n.ID, n.Level)
		}
	}
	if m.featureLevel < core.LevelSafeguards && level >= core.LevelSafeguards {
		m.pinRetention()
	}
	before := m.featureLevel
	if m.featureLevel = max(before, level); before < core.LevelJobs && level >= core.LevelJobs {
		m.byName.all(func(_ string, topic *core.Topic) bool {
			if tieredByOwnSetting(topic) { // no group has its own dead-letter topic yet
				m.tierUnlessSet(topic.Config.Queue.DeadLetterTopic, change)
			}
			return true
		})
	}
	m.adjustCoordinatorTopics()
	return nil
}

// pinRetention sets retention.unfinished=delete on every existing topic, so that none changes its
// behavior when the default becomes keep.
func (m *Metadata) pinRetention() {
	m.byName.all(func(name string, topic *core.Topic) bool {
		if !core.TopicReserved(name) {
			after := *topic
			after.Overrides = map[string]string{proto.TopicConfigRetentionUnfinished: "delete"}
			maps.Copy(after.Overrides, topic.Overrides)
			m.topicPut(&after, topic.Config.Queue.DeadLetterTopic)
		}
		return true
	})
}
