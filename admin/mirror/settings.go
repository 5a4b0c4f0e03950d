package mirror

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

const (
	keyDeadLetter = "dead.letter.topic"
	keyFormer     = "dead.letter.former.sources"
	keyPolicy     = "cleanup.policy"
	keyAhead      = "message.timestamp.ahead.max.ms"
)

var retentionKeys = []string{"retention.ms", "retention.bytes"}

// copiedKeys lists the settings that decide which messages a topic accepts, keeps and delivers.
// Settings for hardware, such as durability, segment sizes and tiering, are the destination's own.
var copiedKeys = []string{"cleanup.policy", "retention.", "max.message.bytes", "message.timestamp.type",
	"min.compaction.lag.ms", "max.compaction.lag.ms", "delete.retention.ms",
	"message.ttl.ms", "dedup.window.ms", "queue.", keyDeadLetter, keyFormer, keyAhead}

func copied(key string) bool {
	return slices.ContainsFunc(copiedKeys, func(k string) bool { return strings.HasPrefix(key, k) })
}

// wantedSettings translates a source topic's settings to PulseMQ's, and leaves out those that are not copied.
func wantedSettings(source map[string]string) map[string]string {
	wanted := map[string]string{}
	for _, key := range core.TopicKeys() {
		value, has := source[key.Name]
		if key.Name == keyAhead {
			value = cmp.Or(source["message.timestamp.after.max.ms"], source["message.timestamp.difference.max.ms"]) // before Kafka 3.6
			has = value != ""
		}
		if !has || !copied(key.Name) {
			continue
		}
		if n, err := strconv.ParseInt(value, 10, 64); err == nil && (key.Kind == core.KindSize || key.Kind == core.KindDuration) {
			value = key.Nearest(n)
		}
		wanted[key.Name] = value
	}
	if kind, has := wanted["message.timestamp.type"]; has {
		wanted["message.timestamp.type"] = core.TimestampCreate.String()
		if kind == "LogAppendTime" {
			wanted["message.timestamp.type"] = core.TimestampAppend.String()
		}
	}
	if policy, has := wanted["cleanup.policy"]; has {
		switch deletes := strings.Contains(policy, "delete"); {
		case compacts(policy) && deletes:
			wanted["cleanup.policy"] = core.CleanupCompactDelete.String()
		case compacts(policy):
			wanted["cleanup.policy"] = core.CleanupCompact.String()
		case !deletes: // an empty policy keeps everything
			wanted["retention.ms"], wanted["retention.bytes"] = "unlimited", "unlimited"
			fallthrough
		default:
			wanted["cleanup.policy"] = core.CleanupDelete.String()
		}
	}
	return wanted
}

func compacts(policy string) bool { return strings.Contains(policy, "compact") }

// removesRecords reports whether a source topic's settings let compaction or a TTL remove records.
func removesRecords(source map[string]string) bool {
	ttl, has := wantedSettings(source)["message.ttl.ms"]
	return compacts(source[keyPolicy]) || has && ttl != "unlimited"
}

// changedSettings returns the wanted settings that the topic does not have yet.
func changedSettings(wanted map[string]string, d *pulsemq.TopicDescription) map[string]string {
	changed := maps.Clone(wanted)
	if sources, has := wanted[keyFormer]; has {
		changed[keyFormer] = withFormerSources(d, sources)
	}
	config, errs := core.ParseTopicConfig(changed, core.TopicConfig{})
	if len(errs) > 0 {
		return changed // the broker explains what is wrong
	}
	for _, s := range config.List(nil) { // in the broker's spelling
		if setting(d, s.Name).Value == s.Value {
			delete(changed, s.Name)
		}
	}
	return changed
}

// withFormerSources adds the source's former sources to a topic's own, which the broker never removes.
func withFormerSources(d *pulsemq.TopicDescription, sources string) string {
	return string(core.FormerSources(setting(d, keyFormer).Value).With(core.FormerSources(sources).Names()...))
}

// setting returns one of a topic's settings, or the zero value if the broker does not know it.
func setting(d *pulsemq.TopicDescription, key string) pulsemq.ConfigEntry {
	for _, c := range d.Config {
		if c.Key == key {
			return c
		}
	}
	return pulsemq.ConfigEntry{}
}

// settingsOf returns all of a topic's settings.
func settingsOf(d *pulsemq.TopicDescription) map[string]string {
	settings := map[string]string{}
	for _, c := range d.Config {
		settings[c.Key] = c.Value
	}
	return settings
}

// stateOf classifies a topic at the destination. Only a promotion sets mirror=false explicitly.
func stateOf(d *pulsemq.TopicDescription) State {
	switch s := setting(d, keyMirror); {
	case s.Value == "true":
		return StateMirroring
	case s.Source == pulsemq.ConfigSourceTopic:
		return StatePromoted
	}
	return StateSkipped
}
