package spec

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// settingsChange is the difference between two sets of overrides.
type settingsChange struct {
	set   map[string]string
	unset []string
}

// compareSettings resets only the known keys, because this build can't judge a newer broker's settings.
func compareSettings(wanted, own map[string]string, known []string) settingsChange {
	c := settingsChange{set: map[string]string{}}
	for key, value := range wanted {
		if has, overridden := own[key]; !overridden || has != value {
			c.set[key] = value
		}
	}
	for _, key := range sortedKeys(own) {
		if _, kept := wanted[key]; !kept && slices.Contains(known, key) {
			c.unset = append(c.unset, key)
		}
	}
	return c
}

// without returns the change without some keys.
func (c settingsChange) without(drop func(key string) bool) settingsChange {
	set := maps.Clone(c.set)
	maps.DeleteFunc(set, func(key, _ string) bool { return drop(key) })
	return settingsChange{set, slices.DeleteFunc(slices.Clone(c.unset), drop)}
}

// item returns an item that makes the change.
func (c settingsChange) item(op proto.ChangeOp) pulsemq.ChangeItem {
	item := pulsemq.ChangeItem{Op: op, Unset: c.unset}
	for _, key := range sortedKeys(c.set) {
		item.Set = append(item.Set, proto.TopicConfig{Key: key, Value: c.set[key]})
	}
	return item
}

// describe lists each setting with the override that it replaces.
func (c settingsChange) describe(own map[string]string) (parts []string) {
	was := func(key string) string {
		if old, overridden := own[key]; overridden {
			return " (was " + cmp.Or(old, `""`) + ")"
		}
		return ""
	}
	for _, key := range sortedKeys(c.set) {
		parts = append(parts, fmt.Sprintf("set %s=%s%s", key, c.set[key], was(key)))
	}
	for _, key := range c.unset {
		parts = append(parts, "unset "+key+was(key))
	}
	return parts
}

// topicSettings checks a topic's settings, and returns them in the broker's spelling.
func (p *planner) topicSettings(t Topic) map[string]string {
	given := maps.Clone(t.Config)
	for _, key := range sortedKeys(given) {
		switch at := t.path.to("config", key); {
		case core.IsMirrorSetting(key):
			p.problems.add(at, "%s belongs to pulsectl mirror: remove it, and use --standby to prepare a standby", key)
		case core.IsKafkaSetting(key):
			p.problems.add(at, "%s has no effect: remove it", key)
		case slices.Contains(core.QueueGroupKeyNames(), key) && !slices.Contains(core.TopicKeyNames(), key):
			p.problems.add(at, "%s is a setting of a queue group: move it under groups", key)
		default:
			continue
		}
		delete(given, key)
	}
	config, errs := core.ParseTopicConfig(given, core.TopicConfig{})
	p.addConfigErrors(t.path, append(errs, core.AmbiguousSettings(given)...))
	settings := map[string]string{}
	for _, s := range config.List(given) {
		if s.Source == core.SourceTopic {
			settings[s.Name] = s.Value
		}
	}
	return settings
}

// groupSettings is like topicSettings for a group. As in the broker, a default is not an override.
func (p *planner) groupSettings(name string, g Group) map[string]string {
	for _, key := range operationalKeys {
		if _, given := g.Config[key]; given {
			p.problems.add(g.path.to("config", key), "%s is temporary, so it can't be in the file: use pulsectl queue alter", key)
		}
	}
	parsed, errs := core.ParseQueueGroup(name, g.Config)
	p.addConfigErrors(g.path, append(errs, core.AmbiguousSettings(g.Config)...))
	return parsed.Overrides
}

func (p *planner) addConfigErrors(at path, errs core.ConfigErrors) {
	for _, err := range errs {
		p.problems.add(at.to("config", err.Key), "%v", err)
	}
}

// configAfter returns a topic's configuration after the plan. Unknown defaults are zero.
func (p *planner) configAfter(name string) core.TopicConfig {
	settings := p.actual.topics[name].effective
	if t, wanted := p.wanted.Topics[name]; wanted {
		settings = t.Config
	}
	config, _ := core.ParseTopicConfig(settings, core.TopicConfig{}) // topicSettings reports the errors
	return config
}

// remains reports whether a topic is wanted, or exists and is not pruned.
func (p *planner) remains(name string) bool {
	_, wanted := p.wanted.Topics[name]
	t, exists := p.actual.topics[name]
	return wanted || exists && (!p.prunesTopics || t.isMirror() || p.Ignore.Topics.Match(name))
}

// checkReference reports whether a topic that the file refers to will exist.
func (p *planner) checkReference(at path, name string) bool {
	_, exists := p.actual.topics[name]
	switch {
	case p.remains(name):
		return true
	case exists:
		p.problems.add(at, "--prune would delete topic %s: add it to the file", name)
	case p.creatorOf(name) == byFile:
		p.problems.add(at, "there is no topic %s: correct the name, or add the topic to the file", core.Quote(name))
	}
	return false
}

// checkDeadLetterTopic checks the dead-letter topic of a topic, or of a group if source is empty. In a loop, no topic
// can be created first, so the broker would report only that one is missing.
func (p *planner) checkDeadLetterTopic(at path, source, target string) {
	at = at.to("config", keyDeadLetter)
	if target == "" || !p.checkReference(at, target) {
		return
	}
	chain := []string{source}
	for next := target; next != "" && !slices.Contains(chain[1:], next); next = p.configAfter(next).Queue.DeadLetterTopic {
		if chain = append(chain, next); next == source {
			p.problems.add(at, "the dead-letter topics form a loop: %s", strings.Join(chain, " -> "))
			return
		}
	}
}
