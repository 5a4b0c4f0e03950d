package spec

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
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

// touches reports whether the change sets or unsets a key.
func (c settingsChange) touches(key string) bool {
	_, set := c.set[key]
	return set || slices.Contains(c.unset, key)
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

// checkDeadLetterTopic checks the dead-letter topic of a topic, or of a group if source is empty. The broker
// can't check one that the plan has yet to create or change.
func (p *planner) checkDeadLetterTopic(at path, source, target string) {
	at = at.to("config", keyDeadLetter)
	if target == "" || !p.checkReference(at, target) {
		return
	}
	if p.configAfter(target).Cleanup.Compacts() {
		p.problems.add(at, "topic %s is compacted, so it can't be a dead-letter topic", target)
	}
	chain := []string{source}
	for next := target; next != "" && !slices.Contains(chain[1:], next); next = p.configAfter(next).Queue.DeadLetterTopic {
		if chain = append(chain, next); next == source {
			p.problems.add(at, "the dead-letter topics form a loop: %s", strings.Join(chain, " -> "))
			return
		}
	}
}

// validatable leaves out a dead-letter topic that the plan has yet to create or change.
func (p *planner) validatable(c settingsChange) settingsChange {
	return c.without(func(key string) bool { return key == keyDeadLetter && p.changing[c.set[key]] })
}
