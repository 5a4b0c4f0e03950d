package cluster

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Invariants: a topic's dead-letter topic exists, so failed jobs have a destination. It is not
// compacted, so it keeps every message and accepts those without keys. Chains of dead-letter topics
// have no cycles.

// deadLetterPathMax limits the length of a chain of dead-letter topics.
const deadLetterPathMax = 8

// deadLetterProblem returns an error if a change to a topic's configuration would break the
// dead-letter invariants. For a new topic, the before argument is zero. Unchanged settings are not
// rechecked.
func (m *Metadata) deadLetterProblem(name string, before, after core.TopicConfig) *core.ConfigError {
	if after.Cleanup.Compacts() && !before.Cleanup.Compacts() &&
		m.deadLetterSourceCount(name) > 0 {
		return &core.ConfigError{Key: "cleanup.policy", Value: after.Cleanup.String(),
			Problem: fmt.Sprintf(
				"it is the dead-letter topic of %s, and compaction would drop dead-lettered messages that share a key and reject those without one: keep cleanup.policy=delete, or change dead.letter.topic on those topics first",
				m.deadLetterSources(name))}
	}
	target := after.Queue.DeadLetterTopic
	if target == "" || target == before.Queue.DeadLetterTopic {
		return nil
	}
	configErr := func(format string, args ...any) *core.ConfigError {
		return &core.ConfigError{Key: "dead.letter.topic", Value: target,
			Problem: fmt.Sprintf(format, args...)}
	}
	if target == name {
		return configErr("a topic cannot be its own dead-letter topic, because failed jobs would be redelivered forever; create a separate topic")
	}
	topic, ok := m.byName.get(target)
	switch {
	case !ok:
		return configErr("there is no such topic; create it first (pulsectl topic create %s)", target)
	case topic.Config.Cleanup.Compacts():
		return configErr("that topic is compacted, so it would drop dead-lettered messages that share a key and reject those without one; use a topic with cleanup.policy=delete")
	case topic.Config.Mirror && !after.Mirror:
		return configErr("that topic is a read-only mirror of a topic in another cluster; use another topic, or run pulsectl mirror promote first")
	}
	for steps := 1; topic.Config.Queue.DeadLetterTopic != ""; steps++ {
		next := topic.Config.Queue.DeadLetterTopic
		if next == name {
			return configErr("this would create a loop: dead-lettered messages would return to %s through %s and be redelivered forever; unset dead.letter.topic on %s, or use another topic",
				name, m.otherTopic(topic.Name), m.otherTopic(topic.Name))
		}
		if steps == deadLetterPathMax {
			return configErr("this would create a chain of more than %d dead-letter topics; choose a topic closer to the end of the chain",
				deadLetterPathMax)
		}
		if topic, ok = m.byName.get(next); !ok {
			break
		}
	}
	return nil
}

// deadLetterAllowed runs deadLetterProblem when a command is applied, because the state may have
// changed since it was planned.
func (m *Metadata) deadLetterAllowed(name string, before, after core.TopicConfig) *proto.Error {
	if configErr := m.deadLetterProblem(name, before, after); configErr != nil {
		return proto.CodeInvalidConfig.Errorf("topic %s: %s", core.Quote(name),
			core.ConfigErrors{*configErr}.Error())
	}
	return nil
}

// checkNotDeadLetterTopic rejects the deletion of another topic's dead-letter topic, because
// messages for it may be in flight.
func (m *Metadata) checkNotDeadLetterTopic(topic *core.Topic) *proto.Error {
	if m.deadLetterSourceCount(topic.Name) == 0 {
		return nil
	}
	return proto.CodeInvalidRequest.Errorf(
		"topic %s is the dead-letter topic of %s: change or unset dead.letter.topic on those topics first (pulsectl topic alter NAME --unset dead.letter.topic)",
		core.Quote(topic.Name), m.deadLetterSources(topic.Name))
}

// deadLetterSourceCount returns how many topics use the named topic as their dead-letter topic.
func (m *Metadata) deadLetterSourceCount(name string) int {
	count, _ := m.deadLetters.get(name)
	return count
}

// deadLetterMoved updates the counts when a topic's dead-letter topic changes. "" means none.
func (m *Metadata) deadLetterMoved(before, after string) {
	if before == after {
		return
	}
	if count := m.deadLetterSourceCount(before); count > 1 {
		m.deadLetters = m.deadLetters.with(before, count-1)
	} else if before != "" {
		m.deadLetters = m.deadLetters.without(before)
	}
	if after != "" {
		m.deadLetters = m.deadLetters.with(after, m.deadLetterSourceCount(after)+1)
	}
}

// deadLetterSources names one topic that dead-letters to the named topic, and counts the others.
func (m *Metadata) deadLetterSources(name string) (sources string) {
	m.byName.all(func(source string, topic *core.Topic) bool {
		if topic.Config.Queue.DeadLetterTopic == name {
			sources = m.otherTopic(core.Quote(source))
		}
		return sources == ""
	})
	if more := m.deadLetterSourceCount(name) - 1; more > 0 {
		sources += fmt.Sprintf(" and %d more", more)
	}
	return sources
}

// IsDeadLetterTopic reports whether any topic sends its dead letters to the named topic.
func (v *view) IsDeadLetterTopic(name string) bool {
	sources, _ := v.deadLetters.get(name)
	return sources > 0
}
