package cluster

import (
	"fmt"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Invariants: the dead-letter topic of a topic or a queue group exists, so failed jobs have a
// destination. It is not compacted, so it keeps every message and accepts those without keys. Chains of
// topics' dead-letter topics have no cycles. Package deadletter ends the cycles that groups form.

// deadLetterPathMax limits the length of a chain of dead-letter topics.
const deadLetterPathMax = 8

// deadLetterErrors returns an error if a change to a topic's configuration would break the
// dead-letter invariants. For a new topic, the before argument is zero. Unchanged settings are not
// rechecked.
func (m *Metadata) deadLetterErrors(name string, before, after core.TopicConfig) core.ConfigErrors {
	if errs := formerSourcesErrors(before, after); errs != nil {
		return errs
	}
	if after.Cleanup.Compacts() && !before.Cleanup.Compacts() &&
		m.deadLetterSourceCount(name) > 0 {
		return core.ConfigErrors{{Key: "cleanup.policy", Value: after.Cleanup.String(),
			Problem: fmt.Sprintf(
				"it is the dead-letter topic of %s, and compaction would drop dead-lettered messages that share a key and reject those without one: keep cleanup.policy=delete, or change their dead.letter.topic first",
				m.deadLetterSources(name))}}
	}
	target := after.Queue.DeadLetterTopic
	if target == "" || target == before.Queue.DeadLetterTopic {
		return nil
	}
	configErr := func(format string, args ...any) core.ConfigErrors {
		return core.ConfigErrors{{Key: "dead.letter.topic", Value: target,
			Problem: fmt.Sprintf(format, args...)}}
	}
	if target == name {
		return configErr("a topic cannot be its own dead-letter topic, because failed jobs would be redelivered forever; create a separate topic")
	}
	if errs := m.targetErrors(target, after.Mirror); errs != nil {
		return errs
	}
	topic, _ := m.byName.get(target)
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
		var ok bool
		if topic, ok = m.byName.get(next); !ok {
			break
		}
	}
	return nil
}

// targetErrors returns an error if a topic can't become a dead-letter topic.
func (m *Metadata) targetErrors(target string, mayBeMirror bool) core.ConfigErrors {
	var problem string
	switch topic, ok := m.byName.get(target); {
	case !ok:
		problem = fmt.Sprintf("there is no such topic; create it first (pulsectl topic create %s)", target)
	case topic.Config.Cleanup.Compacts():
		problem = "that topic is compacted, so it would drop dead-lettered messages that share a key and reject those without one; use a topic with cleanup.policy=delete"
	case topic.Config.Mirror && !mayBeMirror:
		problem = "that topic is a read-only mirror of a topic in another cluster; use another topic, or run pulsectl mirror promote first"
	default:
		return nil
	}
	return core.ConfigErrors{{Key: "dead.letter.topic", Value: target, Problem: problem}}
}

// deadLetterAllowed runs deadLetterErrors when a command is applied, because the state may have
// changed since it was planned.
func (m *Metadata) deadLetterAllowed(name string, before, after core.TopicConfig) *proto.Error {
	return topicConfigError(name, m.deadLetterErrors(name, before, after))
}

// checkNotDeadLetterTopic rejects the deletion of a dead-letter topic that is in use, because
// messages for it may be in flight.
func (m *Metadata) checkNotDeadLetterTopic(topic *core.Topic) *proto.Error {
	if m.deadLetterSourceCount(topic.Name) == 0 {
		return nil
	}
	if m.groupUsing(topic.Name) != "" {
		return proto.CodeInvalidRequest.Errorf(
			"topic %s is the dead-letter topic of %s: change or unset their dead.letter.topic first (pulsectl queue alter GROUP --unset dead.letter.topic); pulsectl queue config lists the settings, which outlive a deleted group",
			core.Quote(topic.Name), m.deadLetterSources(topic.Name))
	}
	return proto.CodeInvalidRequest.Errorf(
		"topic %s is the dead-letter topic of %s: change or unset dead.letter.topic on those topics first (pulsectl topic alter NAME --unset dead.letter.topic)",
		core.Quote(topic.Name), m.deadLetterSources(topic.Name))
}

// deadLetterSourceCount returns how many topics and queue groups dead-letter to the named topic.
func (m *Metadata) deadLetterSourceCount(name string) int { return m.deadLetters.value(name) }

// deadLetterMoved updates the counts when a dead.letter.topic setting changes. "" means none.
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

// groupUsing returns a queue group whose own dead-letter topic is the named one, or "".
func (m *Metadata) groupUsing(name string) (group string) {
	for _, g := range m.queueGroups.all {
		if g.Config.Retry.OwnDeadLetterTopic() == name {
			return g.Name
		}
	}
	return ""
}

// deadLetterSources names one queue group or topic that dead-letters to the named topic, and counts the
// others. Like otherTopic, it hides the name if the cluster has an access policy.
func (m *Metadata) deadLetterSources(name string) (sources string) {
	if group := m.groupUsing(name); group != "" {
		if sources = "a queue group"; m.access == access.Empty {
			sources = "queue group " + core.Quote(group)
		}
	}
	m.byName.all(func(source string, topic *core.Topic) bool {
		if sources == "" && topic.Config.Queue.DeadLetterTopic == name {
			sources = m.otherTopic(core.Quote(source))
		}
		return sources == ""
	})
	if more := m.deadLetterSourceCount(name) - 1; more > 0 {
		sources += fmt.Sprintf(" and %d more", more)
	}
	return sources
}

// IsDeadLetterTopic reports whether any topic or queue group sends its dead letters to the named topic.
func (v *view) IsDeadLetterTopic(name string) bool { return v.state.deadLetterSourceCount(name) > 0 }
