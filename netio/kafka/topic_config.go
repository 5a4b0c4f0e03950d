package kafka

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A topic setting from a Kafka client is stored as up to two entries: the PulseMQ setting that puts
// it into effect, and the original under core.KafkaSettingPrefix, which DescribeConfigs reports.
// docs/adr/0026-kafka-protocol.md has the reasons.

// settingsPerTopicMax bounds the settings that one request may give for a topic.
const settingsPerTopicMax = 256

// numberMinimums has the lowest value that Kafka accepts for each of its numeric settings.
var numberMinimums = map[string]int64{
	"compression.gzip.level":              -1,
	"compression.lz4.level":               1,
	"compression.zstd.level":              math.MinInt32,
	"delete.retention.ms":                 0,
	"file.delete.delay.ms":                0,
	"flush.messages":                      0,
	"flush.ms":                            0,
	"index.interval.bytes":                0,
	"local.retention.bytes":               -2,
	"local.retention.ms":                  -2,
	"max.compaction.lag.ms":               1,
	"max.message.bytes":                   0,
	"message.timestamp.after.max.ms":      0,
	"message.timestamp.before.max.ms":     0,
	"message.timestamp.difference.max.ms": 0,
	"min.compaction.lag.ms":               0,
	"remote.copy.lag.bytes":               -1,
	"remote.copy.lag.ms":                  -1,
	"retention.bytes":                     math.MinInt64,
	"retention.ms":                        -1,
	"segment.bytes":                       1,
	"segment.index.bytes":                 0,
	"segment.jitter.ms":                   0,
	"segment.ms":                          1,
}

var compressionTypes = []string{"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"}

// nativeKeys are PulseMQ's topic settings by name.
var nativeKeys = func() map[string]core.TopicKey {
	keys := make(map[string]core.TopicKey)
	for _, key := range core.TopicKeys() {
		keys[key.Name] = key
	}
	return keys
}()

var errTooManySettings = proto.CodeInvalidConfig.Errorf(
	"a request can have at most %d settings for a topic", settingsPerTopicMax)

// topicKey returns PulseMQ's name for a setting.
func topicKey(name string) string {
	if name == "message.timestamp.after.max.ms" {
		return "message.timestamp.ahead.max.ms"
	}
	return name
}

var knownToKafka = func() map[string]bool {
	keys := make(map[string]bool)
	for _, name := range core.KafkaSettingNames {
		keys[name] = true
	}
	return keys
}()

func invalidSetting(name, value, problem string) *proto.Error {
	return proto.CodeInvalidConfig.Errorf("%s=%s: %s", name, core.Quote(value), problem)
}

// storedSettings returns the entries that store one setting, given the topic's replica count.
func storedSettings(name, value string, replicas int) ([]proto.TopicConfig, *proto.Error) {
	if strings.HasPrefix(name, core.KafkaSettingPrefix) {
		return nil, proto.CodeInvalidConfig.Errorf("%s: unknown topic setting", core.Quote(name))
	}
	if name == minInSyncKey {
		if e := checkRequestedMinInSync(value, replicas); e != nil {
			return nil, e
		}
	}
	native, set, problem := nativeValue(name, value)
	if problem != "" {
		return nil, invalidSetting(name, value, problem)
	}
	var entries []proto.TopicConfig
	if set {
		entries = append(entries, proto.TopicConfig{Key: topicKey(name), Value: native})
	}
	if knownToKafka[name] && (!set || reportedValue(name, native) != value) {
		entries = append(entries, proto.TopicConfig{Key: core.KafkaSettingPrefix + name, Value: value})
	}
	return entries, nil
}

const unlimited = "unlimited"

// nativeValue translates a setting to the value of the PulseMQ setting topicKey(name). set is false
// if there is nothing to set. Other names and spellings pass through, so that Kafka's tools can
// change PulseMQ's own settings.
func nativeValue(name, value string) (native string, set bool, problem string) {
	value = strings.TrimSpace(value)
	key, isNative := nativeKeys[topicKey(name)]
	n, err := strconv.ParseInt(value, 10, 64)
	if minimum, numeric := numberMinimums[name]; numeric {
		switch {
		case err != nil && isNative:
			return value, true, "" // such as 7d or 64MiB
		case err != nil || n < minimum:
			return "", false, "must be a whole number of at least " + strconv.FormatInt(minimum, 10)
		case !isNative, name == "flush.ms" && n > time.Duration(key.Max).Milliseconds():
			return "", false, ""
		}
		return key.Nearest(n), true, ""
	}
	switch name {
	case "cleanup.policy":
		value = strings.Join(listItems(value), ",")
	case "remote.storage.enable", "remote.log.copy.disable":
		value = strings.ToLower(value)
	case "message.timestamp.type":
		if i := slices.Index(timestampTypes[:], value); i >= 0 {
			value = core.TimestampType(i).String()
		}
	default:
		if knownToKafka[name] {
			return "", false, inactiveProblem(name, value)
		}
		if key.Unlimited && n == math.MaxInt64 && err == nil {
			value = unlimited
		}
	}
	return value, true, ""
}

// inactiveProblem validates a Kafka setting that has no effect in PulseMQ and whose value is not an
// integer. It returns what is wrong with the value, or "" if the value is accepted.
func inactiveProblem(name, value string) string {
	if name == "remote.log.delete.on.disable" && strings.EqualFold(value, "true") {
		return "PulseMQ never deletes messages when tiering is turned off; to delete them, lower retention.ms or trim the topic"
	}
	if only, ok := core.KafkaOnlyDefaults[name]; ok && !strings.EqualFold(value, only) {
		return "PulseMQ supports only " + only
	}
	switch name {
	case "compression.type":
		if !slices.Contains(compressionTypes, value) {
			return "must be one of " + strings.Join(compressionTypes, ", ")
		}
	case "min.cleanable.dirty.ratio":
		if ratio, err := strconv.ParseFloat(value, 64); err != nil || !(ratio >= 0 && ratio <= 1) {
			return "must be a number from 0 to 1"
		}
	case "message.downconversion.enable", "preallocate", "unclean.leader.election.enable":
		if !strings.EqualFold(value, "true") && !strings.EqualFold(value, "false") {
			return "must be true or false"
		}
	}
	return ""
}

// reportedValue returns how Kafka spells a value that nativeValue has produced.
func reportedValue(name, native string) string {
	switch {
	case native == unlimited:
		return strconv.FormatInt(unlimitedNumber(name), 10)
	case name == "message.timestamp.type" && native == core.TimestampAppend.String():
		return timestampTypes[core.TimestampAppend]
	case name == "message.timestamp.type" && native == core.TimestampCreate.String():
		return timestampTypes[core.TimestampCreate]
	}
	return native
}

// unlimitedNumber returns how Kafka writes that a setting has no limit.
func unlimitedNumber(name string) int64 {
	switch name {
	case "retention.ms", "retention.bytes":
		return -1
	case "local.retention.ms", "local.retention.bytes":
		return -2 // only the topic's retention applies
	}
	return math.MaxInt64
}

// originalValue returns a setting's value as the Kafka client wrote it. It returns false if that
// value no longer applies, because a native client has since changed the setting or the number of
// replicas.
func originalValue(t *core.Topic, name string, replicas int) (string, bool) {
	given, ok := t.Overrides[core.KafkaSettingPrefix+name]
	if !ok || name == minInSyncKey && checkMinInSync(given, replicas) != nil {
		return "", false
	}
	native, _, problem := nativeValue(name, given)
	return given, problem == "" && native == t.Overrides[topicKey(name)]
}

// warnIfAboveBatchLimit logs a max.message.bytes that is accepted but above what this node can
// receive.
func (s *session) warnIfAboveBatchLimit(topic string, settings []proto.TopicConfig) {
	const key = "max.message.bytes"
	var given int64
	for _, entry := range settings {
		if entry.Key == key || entry.Key == core.KafkaSettingPrefix+key {
			n, _ := strconv.ParseInt(entry.Value, 10, 64) // 0 for a value with a unit
			given = max(given, n)
		}
	}
	if limit := s.reactor.settings.BatchBytesMax; given > int64(limit) {
		s.reactor.log.Warn("a topic's max.message.bytes is above this node's limit; larger batches will be rejected",
			"topic", topic, "max_message_bytes", given, "limit", limit)
	}
}

// warnIfRecompressing logs a compression.type with which Kafka would recompress batches.
func (s *session) warnIfRecompressing(topic string, settings []proto.TopicConfig) {
	for _, entry := range settings {
		codec := strings.TrimSpace(entry.Value)
		if entry.Key == core.KafkaSettingPrefix+"compression.type" && codec != "producer" {
			s.reactor.log.Warn("a topic's compression.type has no effect, because batches are stored as sent: set it in the producers",
				"topic", topic, "compression_type", codec)
		}
	}
}

func splitList(list string) []string {
	return strings.FieldsFunc(list, func(c rune) bool { return c == ',' || c == ' ' })
}

// listItems returns the items of a comma-separated list, sorted and without duplicates.
func listItems(list string) []string {
	items := splitList(list)
	slices.Sort(items)
	return slices.Compact(items)
}
