package kafka

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
)

const maxInt64 = "9223372036854775807"

// topicWith returns a topic of three replicas with one setting from a Kafka client.
func topicWith(t *testing.T, name, value string) *core.Topic {
	t.Helper()
	entries, e := storedSettings(name, value, 3)
	if e != nil {
		t.Fatalf("%s=%s: %v", name, value, e)
	}
	topic := &core.Topic{Overrides: map[string]string{}}
	for _, entry := range entries {
		topic.Overrides[entry.Key] = entry.Value
	}
	defaults := core.DefaultConfig(core.Machine{CPUs: 2, MemoryBytes: 4 * core.GiB})
	var faults core.ConfigErrors
	if topic.Config, faults = core.ParseTopicConfig(topic.Overrides,
		defaults.TopicDefaults()); faults != nil {
		t.Fatalf("%s=%s: %v", name, value, faults)
	}
	return topic
}

func described(t *testing.T, topic *core.Topic, replicas int, name string) describedConfig {
	t.Helper()
	configs := topicConfigs(topic, replicas)
	i := slices.IndexFunc(configs, func(c describedConfig) bool { return c.Name == name })
	if i < 0 {
		t.Fatalf("%s is not described", name)
	}
	return configs[i]
}

func TestSettingsAreAppliedAndReportedAsGiven(t *testing.T) {
	for _, c := range []struct{ name, value, native string }{
		{"retention.ms", "-1", "unlimited"},
		{"retention.ms", maxInt64, "unlimited"},
		{"retention.ms", "3153600000000", "unlimited"},
		{"retention.ms", "0", "1000"},
		{"retention.ms", "60000", "60000"},
		{"retention.bytes", "-1", "unlimited"},
		{"retention.bytes", "1", "1048576"},
		{"segment.ms", "100", "1000"},
		{"segment.bytes", "1024", "1048576"},
		{"flush.ms", "0", "1"},
		{"flush.ms", maxInt64, ""},
		{"max.message.bytes", "1048588", "1048588"},
		{"max.message.bytes", "52428800", "16777216"},
		{"min.compaction.lag.ms", "90000000", "90000000"},
		{"max.compaction.lag.ms", maxInt64, "unlimited"},
		{"delete.retention.ms", "0", "0"},
		{"message.timestamp.type", "LogAppendTime", "append"},
		{"message.timestamp.after.max.ms", maxInt64, "unlimited"},
		{"cleanup.policy", "compact", "compact"},
		{"cleanup.policy", "delete, compact", "compact,delete"},
		{"min.insync.replicas", "2", ""},
		{"compression.type", "zstd", ""},
		{"min.cleanable.dirty.ratio", "0.1", ""},
		{"leader.replication.throttled.replicas", "", ""},
		{"durability", "batch", "batch"},
		{"remote.storage.enable", "TRUE", "true"},
		{"remote.log.copy.disable", "true", "true"},
		{"remote.log.delete.on.disable", "false", ""},
		{"local.retention.ms", "-2", "unlimited"},
		{"local.retention.ms", "0", "0"},
		{"local.retention.bytes", "-1", "unlimited"},
		{"local.retention.bytes", "1000", "1000"},
	} {
		topic := topicWith(t, c.name, c.value)
		got := described(t, topic, 3, c.name)
		if native := topic.Overrides[topicKey(c.name)]; native != c.native || *got.Value != c.value ||
			got.Source != kmsg.ConfigSourceDynamicTopicConfig {
			t.Errorf("%s=%s is stored as %q and reported as %q from %v; want %q stored", c.name,
				c.value, native, *got.Value, got.Source, c.native)
		}
	}
}

func TestRejectedSettingsAreNamed(t *testing.T) {
	for _, setting := range []string{"min.insync.replicas=3", "min.insync.replicas=0",
		"remote.log.delete.on.disable=true", "local.retention.ms=-3", "retention.ms=-2", "segment.jitter.ms=soon",
		"compression.type=zip", "min.cleanable.dirty.ratio=2", "preallocate=maybe",
		"kafka.min.insync.replicas=3"} {
		name, value, _ := strings.Cut(setting, "=")
		if _, e := storedSettings(name, value, 3); e == nil ||
			!strings.Contains(e.Text, name) {
			t.Errorf("%s: got %v, want an error that names the setting", setting, e)
		}
	}
}

// Test setups with a single broker rely on this.
func TestMinInSyncWithOneReplica(t *testing.T) {
	for value, accepted := range map[string]bool{"1": true, "2": true, "0": false, "two": false} {
		if _, e := storedSettings(minInSyncKey, value, 1); (e == nil) != accepted {
			t.Errorf("min.insync.replicas=%s: got %v, want accepted=%v", value, e, accepted)
		}
	}
}

// Tools copy the settings that DescribeConfigs returns to another topic. PulseMQ must accept all of
// them. Those that Kafka lacks must be read-only, so that tools do not copy them to Kafka.
func TestDescribedSettingsCanBeCopied(t *testing.T) {
	for _, c := range topicConfigs(topicWith(t, "durability", "batch"), 3) {
		if got := described(t, topicWith(t, c.Name, *c.Value), 3, c.Name); *got.Value != *c.Value {
			t.Errorf("%s=%s is copied as %s", c.Name, *c.Value, *got.Value)
		}
		if own := c.Name == "durability" || strings.HasPrefix(c.Name, "queue."); own && !c.ReadOnly ||
			c.Name == "retention.ms" && c.ReadOnly {
			t.Errorf("%s: read-only is %v", c.Name, c.ReadOnly)
		}
	}
}

func TestGivenValuesYieldToLaterChanges(t *testing.T) {
	topic := topicWith(t, "retention.ms", "0")
	topic.Overrides["retention.ms"], topic.Config.RetentionTime = "1d", core.Day
	if got := *described(t, topic, 3, "retention.ms").Value; got != "86400000" {
		t.Errorf("retention.ms is reported as %s after a native change to 1d", got)
	}
	if got := *described(t, topicWith(t, minInSyncKey, "2"), 1, minInSyncKey).Value; got != "1" {
		t.Errorf("min.insync.replicas is reported as %s for one replica", got)
	}
}

func TestEveryKafkaSettingHasADefault(t *testing.T) {
	for durability, want := range map[string]string{"sync": "1", "batch": maxInt64} {
		topic := topicWith(t, "durability", durability)
		for _, name := range core.KafkaSettingNames {
			described(t, topic, 3, name)
		}
		if got := *described(t, topic, 3, "flush.messages").Value; got != want {
			t.Errorf("with durability=%s, flush.messages is %s, want %s", durability, got, want)
		}
	}
}
