package kafka

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/pulsemq/pulsemq/proto"
)

// kafkaMessageBytesDefault is Kafka's default of max.message.bytes, which tools send although
// nobody chose it. It is 12 bytes above ours.
const kafkaMessageBytesDefault = "1048588"

// settingsWithoutEffect are taken and do nothing: they choose how Kafka reaches what is always so
// here, or what has no counterpart that a client could notice.
var settingsWithoutEffect = map[string]bool{
	"min.insync.replicas":                 true, // an acknowledgement promises what durability says
	"compression.type":                    true, // batches are kept as they were sent
	"flush.messages":                      true,
	"index.interval.bytes":                true,
	"segment.index.bytes":                 true,
	"segment.jitter.ms":                   true,
	"preallocate":                         true,
	"file.delete.delay.ms":                true,
	"delete.retention.ms":                 true,
	"min.cleanable.dirty.ratio":           true,
	"message.format.version":              true,
	"message.downconversion.enable":       true,
	"message.timestamp.difference.max.ms": true,
	"message.timestamp.before.max.ms":     true,
}

// topicSetting translates a setting of Kafka's topics to ours. ok is false when nothing has to be
// set. Keys that are not Kafka's are taken as ours, so that those can be set with Kafka's tools.
func topicSetting(key, value string) (ours proto.TopicConfig, ok bool, problem string) {
	if settingsWithoutEffect[key] {
		return ours, false, ""
	}
	switch key {
	case "retention.ms", "retention.bytes":
		if value == "-1" || value == strconv.FormatInt(math.MaxInt64, 10) {
			value = "unlimited"
		}
	case "flush.ms":
		if value == strconv.FormatInt(math.MaxInt64, 10) {
			return ours, false, ""
		}
	case "segment.ms":
		if value == strconv.FormatInt(math.MaxInt64, 10) {
			value = "unlimited"
		}
	case "message.timestamp.after.max.ms":
		if value == strconv.FormatInt(math.MaxInt64, 10) {
			value = "unlimited"
		}
	case "message.timestamp.type":
		switch value {
		case "CreateTime":
			value = "create"
		case "LogAppendTime":
			value = "append"
		}
	case "max.message.bytes":
		if value == kafkaMessageBytesDefault {
			return ours, false, ""
		}
	case "cleanup.policy":
		value = strings.Join(listItems(value), ",")
	case "min.compaction.lag.ms":
		if value == "0" {
			return ours, false, ""
		}
		return ours, false, "only 0 is served"
	case "unclean.leader.election.enable", "remote.storage.enable":
		if value == "false" {
			return ours, false, ""
		}
		return ours, false, "only false is served"
	}
	return proto.TopicConfig{Key: topicKey(key), Value: value}, true, ""
}

// topicKey is our name of a setting.
func topicKey(key string) string {
	if key == "message.timestamp.after.max.ms" {
		return "message.timestamp.ahead.max.ms"
	}
	return key
}

// listItems are those of a list with commas, ascending and each once.
func listItems(list string) []string {
	items := strings.FieldsFunc(list, func(c rune) bool { return c == ',' || c == ' ' })
	slices.Sort(items)
	return slices.Compact(items)
}
