package cluster

import (
	"fmt"
	"maps"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// levelOf returns the lowest feature level at which a command may be written.
func levelOf(c Command) core.Level {
	switch c := c.(type) {
	case *AccessAlter:
		return c.Level()
	case *QueueAlter:
		return c.level()
	case *TopicCreate:
		switch _, scheduled := proto.ScheduledFor(c.Name); {
		case c.Placement.pinned(): // pins need a higher level than any name
		case scheduled:
			return core.LevelQueues
		case core.IsArchiveTopic(c.Name):
			return core.LevelOperations
		case c.Name == core.TransactionsTopic:
			return core.LevelTransactions
		}
	}
	return commandKinds[c.kind()].level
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
	m.setLevel(level, change)
	return nil
}

// setLevel raises the feature level, and adds the settings that existing topics need at that level.
func (m *Metadata) setLevel(level core.Level, change *Change) {
	if m.featureLevel < core.LevelSafeguards && level >= core.LevelSafeguards {
		m.pinRetention()
	}
	if m.featureLevel < core.LevelSafeDefaults && level >= core.LevelSafeDefaults {
		m.edits.since = m.epoch
	}
	before := m.featureLevel
	if m.featureLevel = max(before, level); before < core.LevelJobs && level >= core.LevelJobs {
		for _, topic := range m.byName.all {
			if tieredByOwnSetting(topic) { // no group has its own dead-letter topic yet
				m.tierUnlessSet(topic.Config.Queue.DeadLetterTopic, change)
			}
		}
	}
	m.adjustCoordinatorTopics()
}

// pinRetention sets retention.unfinished=delete on every existing topic, so that none changes its
// behavior when the default becomes keep.
func (m *Metadata) pinRetention() {
	for name, topic := range m.byName.all {
		if !core.TopicReserved(name) {
			after := *topic
			after.Overrides = map[string]string{proto.TopicConfigRetentionUnfinished: "delete"}
			maps.Copy(after.Overrides, topic.Overrides)
			m.topicPut(&after, topic.Config.Queue.DeadLetterTopic)
		}
	}
}
