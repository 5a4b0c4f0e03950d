package cluster

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A dead-letter topic inherits the denies on reading its sources. It keeps their failed jobs when they get another
// dead-letter topic or are deleted, so it must keep those denies too. The command that ends a route therefore
// adds the denied sources to the topic's dead.letter.former.sources, which never shrinks.

// deniedSources returns the topics whose denies a route passes on: its source, and the topics whose failed jobs can
// have reached that. The source of a queue group's route is core.AnyTopic.
func (m *Metadata) deniedSources(source string) []string {
	if !m.access.HasDenies() {
		return nil
	}
	sources := []string{source}
	if t, exists := m.byName.get(source); exists && (t.Config.FormerSources != "" || m.deadLetterSourceCount(source) > 0) {
		sources = access.Upstream(access.DeadLetterRoutes(&view{state: *m}), source)
	}
	return slices.DeleteFunc(sources, func(name string) bool { return !m.access.DeniesReading(name) })
}

// keepDenies records that a source's dead-letter topic changes. "" means none.
func (m *Metadata) keepDenies(source, before, after string) {
	topic, exists := m.byName.get(before)
	if !exists || before == after || m.featureLevel < core.LevelSafeDefaults {
		return
	}
	sources := topic.Config.FormerSources.With(m.deniedSources(source)...)
	if sources == topic.Config.FormerSources {
		return
	}
	changed := *topic
	changed.Overrides = maps.Clone(topic.Overrides)
	changed.Overrides[proto.TopicConfigDeadLetterFormerSources] = string(sources)
	changed.Config = m.config(&changed)
	m.topicPut(&changed, topic.Config.Queue.DeadLetterTopic)
}

// checkKeepsDenies rejects a planned change of a source's dead-letter topic if keepDenies can't record it yet.
func (m *Metadata) checkKeepsDenies(source, before, after string) *proto.Error {
	if before == "" || before == after || m.featureLevel >= core.LevelSafeDefaults || len(m.deniedSources(source)) == 0 {
		return nil
	}
	return proto.CodeInvalidRequest.Errorf(
		"the dead-letter topic %s inherits a deny ACL, and keeping that after this change needs feature %v: run pulsectl upgrade finalize first",
		core.Quote(before), core.LevelSafeDefaults)
}

// formerSourcesErrors rejects a change that removes a former source.
func formerSourcesErrors(before, after core.TopicConfig) core.ConfigErrors {
	if after.FormerSources.Covers(before.FormerSources.Names()...) {
		return nil
	}
	return core.ConfigErrors{{Key: proto.TopicConfigDeadLetterFormerSources, Value: string(after.FormerSources),
		Problem: "names can't be removed, because that would end a deny; to let a denied user read this topic, grant consume on its exact name"}}
}
