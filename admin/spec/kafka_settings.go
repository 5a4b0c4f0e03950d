package spec

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/admin/spec/yamlfile"
	"github.com/pulsemq/pulsemq/core"
)

// A file may spell a topic's settings as Kafka does. Unlike the Kafka port, it translates only exact
// equivalents, so a number that is out of range is still an error.

const (
	keyMinInSync      = "min.insync.replicas"
	keyTimestampAfter = "message.timestamp.after.max.ms"
	keyTimestampAhead = "message.timestamp.ahead.max.ms"

	// replicasAssumed is the replication factor of a new topic that doesn't state one.
	replicasAssumed = 3
)

var kafkaNoLimit = strconv.FormatInt(math.MaxInt64, 10)

// kafkaValues has our spelling for each of Kafka's special values.
var kafkaValues = map[string]map[string]string{
	"retention.ms":           {"-1": "unlimited"},
	"retention.bytes":        {"-1": "unlimited"},
	"local.retention.ms":     {"-1": "unlimited", "-2": "unlimited"}, // only the topic's retention applies
	"local.retention.bytes":  {"-1": "unlimited", "-2": "unlimited"},
	"cleanup.policy":         {"delete,compact": "compact,delete", "compact,delete": "compact,delete"},
	"message.timestamp.type": {"CreateTime": "create", "LogAppendTime": "append"},
}

// translateKafkaSettings respells the settings of the wanted topics, and drops those that have no effect.
func (p *planner) translateKafkaSettings() {
	keys := map[string]core.TopicKey{}
	for _, key := range core.TopicKeys() {
		keys[key.Name] = key
	}
	for _, name := range sortedKeys(p.wanted.Topics) {
		t := p.wanted.Topics[name]
		t.Config = maps.Clone(t.Config)
		if value, given := t.Config[keyTimestampAfter]; given {
			if _, twice := t.Config[keyTimestampAhead]; twice {
				p.problems.add(t.path.to("config", keyTimestampAfter), "%s and %s are the same setting: remove one", keyTimestampAfter, keyTimestampAhead)
			}
			t.Config[keyTimestampAhead] = value
			delete(t.Config, keyTimestampAfter)
		}
		for _, setting := range sortedKeys(t.Config) {
			key, ours := keys[setting]
			if value := t.Config[setting]; !ours && slices.Contains(core.KafkaSettingNames, setting) || setting == "flush.ms" && value == kafkaNoLimit {
				p.checkInactiveSetting(name, setting, value)
				delete(t.Config, setting)
			} else if ours {
				t.Config[setting] = ourSpelling(key, value)
			}
		}
		p.wanted.Topics[name] = t
	}
}

func ourSpelling(key core.TopicKey, value string) string {
	if truth, isBool := yamlfile.ParseBool(value); isBool && key.Kind == core.KindBool {
		return strconv.FormatBool(truth)
	}
	if key.Unlimited && value == kafkaNoLimit {
		return "unlimited"
	}
	return cmp.Or(kafkaValues[key.Name][strings.ReplaceAll(value, ", ", ",")], value)
}

// checkInactiveSetting warns of a setting that has no effect, or rejects it if the broker can't keep its promise.
func (p *planner) checkInactiveSetting(topic, setting, value string) {
	t := p.wanted.Topics[topic]
	at := t.path.to("config", setting)
	if only, limited := core.KafkaOnlyDefaults[setting]; limited && !strings.EqualFold(value, only) {
		p.problems.add(at, "%s=%s: PulseMQ supports only %s", setting, core.Quote(value), only)
		return
	}
	if setting != keyMinInSync {
		p.warnings.add(at, "%s=%s has no effect in PulseMQ, and is not stored", setting, core.Quote(value))
		return
	}
	replicas := int(cmp.Or(valueOf(t.Replicas), p.actual.topics[topic].replicas, replicasAssumed))
	switch n, err := strconv.Atoi(value); {
	case err != nil || n < 1:
		p.problems.add(at, "%s=%s: must be a whole number of at least 1", setting, core.Quote(value))
	case n > replicas/2+1 && replicas > 1: // as on the Kafka port, a file for production also fits a single broker
		p.problems.add(at, "%s=%d cannot be guaranteed, because a write waits for %d of %d replicas: lower it, or set replicas to %d",
			setting, n, replicas/2+1, replicas, 2*n-1)
	default:
		p.warnings.add(at, "%s has no effect: a write is acknowledged once a majority of the topic's replicas have it", setting)
	}
}
