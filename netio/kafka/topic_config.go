package kafka

import (
	"math"
	"regexp"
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
	// an acknowledgement promises what durability says
	"min.insync.replicas":                     true,
	"compression.type":                        true, // batches are kept as they were sent
	"flush.messages":                          true,
	"index.interval.bytes":                    true,
	"segment.index.bytes":                     true,
	"segment.jitter.ms":                       true,
	"preallocate":                             true,
	"file.delete.delay.ms":                    true,
	"delete.retention.ms":                     true,
	"min.cleanable.dirty.ratio":               true,
	"message.format.version":                  true,
	"message.downconversion.enable":           true,
	"message.timestamp.difference.max.ms":     true,
	"message.timestamp.before.max.ms":         true,
	"leader.replication.throttled.replicas":   true,
	"follower.replication.throttled.replicas": true,
}

// settingsFixed are taken with Kafka's default, which tools send that copy topics. Any other value
// would be a promise that is not kept.
var settingsFixed = map[string]string{
	"min.compaction.lag.ms":               "0",
	"max.compaction.lag.ms":               "9223372036854775807",
	"unclean.leader.election.enable":      "false",
	"errors.deadletterqueue.group.enable": "false",
	"max.decompressed.message.bytes":      "2147483639",
	"remote.storage.enable":               "false",
}

// familiesWithoutEffect tune what never happens here: tiered storage, and compression by the
// broker.
var familiesWithoutEffect = regexp.MustCompile(
	`^(local\.retention|remote\.log|remote\.copy|compression\.(gzip|lz4|zstd))\.`)

// topicSetting translates a setting of Kafka's topics to ours. ok is false when nothing has to be
// set. Keys that are not Kafka's are taken as ours, so that those can be set with Kafka's tools.
func topicSetting(key, value string) (ours proto.TopicConfig, ok bool, problem string) {
	if settingsWithoutEffect[key] || familiesWithoutEffect.MatchString(key) {
		return ours, false, ""
	}
	if only, fixed := settingsFixed[key]; fixed {
		if value != only {
			problem = "only " + only + " is supported"
		}
		return ours, false, problem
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
	case "segment.ms", "message.timestamp.after.max.ms":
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
