package cluster

import (
	"maps"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A dead-letter topic keeps its sources' failed jobs when they get another dead-letter topic or are deleted. It must
// still inherit the denies on reading them, including later ones, and retention.bytes must still keep those jobs. The
// command that ends a route therefore adds the sources to the topic's dead.letter.former.sources, which never shrinks.

// routeSources returns a route's source, and the topics whose failed jobs can have reached that. The source of a queue
// group's route is core.AnyTopic.
func (m *Metadata) routeSources(source string) []string {
	if !m.holdsDeadLetters(source) {
		return []string{source}
	}
	return access.Upstream(access.DeadLetterRoutes(&view{state: *m}), source)
}

// holdsDeadLetters reports whether the named topic is a dead-letter topic, or has been one.
func (m *Metadata) holdsDeadLetters(name string) bool {
	topic, exists := m.byName.get(name)
	return exists && topic.Config.FormerSources != "" || m.deadLetterSourceCount(name) > 0
}

// HoldsDeadLetters reports whether the named topic is a dead-letter topic, or has been one.
func (v *view) HoldsDeadLetters(name string) bool { return v.state.holdsDeadLetters(name) }

// recordFormerSources records that a source's dead-letter topic changes. "" means none.
func (m *Metadata) recordFormerSources(source, before, after string) {
	topic, exists := m.byName.get(before)
	if !exists || before == after || m.featureLevel < core.LevelSafeDefaults {
		return
	}
	sources := topic.Config.FormerSources.With(m.routeSources(source)...)
	if sources == topic.Config.FormerSources {
		return
	}
	changed := *topic
	changed.Overrides = maps.Clone(topic.Overrides)
	changed.Overrides[proto.TopicConfigDeadLetterFormerSources] = string(sources)
	changed.Config = m.config(&changed)
	m.topicPut(&changed, topic.Config.Queue.DeadLetterTopic)
}

// checkRouteMayEnd rejects a planned change of a source's dead-letter topic if recordFormerSources can't record it yet,
// and the change would therefore expose or delete dead letters.
func (m *Metadata) checkRouteMayEnd(source, before, after string) *proto.Error {
	topic, exists := m.byName.get(before)
	if !exists || before == after || m.featureLevel >= core.LevelSafeDefaults {
		return nil
	}
	var protection, alternative string
	switch {
	case m.access.HasDenies() && slices.ContainsFunc(m.routeSources(source), m.access.DeniesReading):
		protection = "inherits a deny ACL"
	case m.deadLetterSourceCount(before) == 1 && topic.Config.RejectsProducers():
		protection = "protects its waiting dead letters from retention.bytes"
		alternative = ", or set retention.bytes=unlimited or retention.unfinished=delete on that topic"
	default:
		return nil
	}
	return proto.CodeInvalidRequest.Errorf(
		"the dead-letter topic %s %s, and keeping that after this change needs feature %v: run pulsectl upgrade finalize first%s",
		core.Quote(before), protection, core.LevelSafeDefaults, alternative)
}

// formerSourcesErrors rejects a change that removes a former source.
func formerSourcesErrors(before, after core.TopicConfig) core.ConfigErrors {
	if after.FormerSources.Covers(before.FormerSources.Names()...) {
		return nil
	}
	return core.ConfigErrors{{Key: proto.TopicConfigDeadLetterFormerSources, Value: string(after.FormerSources),
		Problem: "names can't be removed, because that would end a deny; to let a denied user read this topic, grant consume on its exact name"}}
}
