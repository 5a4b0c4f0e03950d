package core

import (
	"fmt"
	"slices"
	"strings"
)

// KafkaSettingPrefix marks an entry of Topic.Overrides that records what a Kafka client set, so
// that the Kafka port can report it back unchanged. Such an entry has no effect of its own.
const KafkaSettingPrefix = "kafka."

// kafkaSettingBytesMax bounds the value of such an entry. Only lists of throttled replicas are long.
const kafkaSettingBytesMax = 16 << 10

// KafkaSettingNames are the names of Kafka's topic settings, in ascending order. The slice is
// read-only.
var KafkaSettingNames = []string{
	"cleanup.policy", "compression.gzip.level", "compression.lz4.level", "compression.type",
	"compression.zstd.level", "delete.retention.ms", "errors.deadletterqueue.group.enable",
	"file.delete.delay.ms", "flush.messages", "flush.ms",
	"follower.replication.throttled.replicas", "index.interval.bytes",
	"leader.replication.throttled.replicas", "local.retention.bytes", "local.retention.ms",
	"max.compaction.lag.ms", "max.decompressed.message.bytes", "max.message.bytes",
	"message.downconversion.enable", "message.format.version", "message.timestamp.after.max.ms",
	"message.timestamp.before.max.ms", "message.timestamp.difference.max.ms",
	"message.timestamp.type", "min.cleanable.dirty.ratio", "min.compaction.lag.ms",
	"min.insync.replicas", "preallocate", "remote.copy.lag.bytes", "remote.copy.lag.ms",
	"remote.log.copy.disable", "remote.log.delete.on.disable", "remote.storage.enable",
	"retention.bytes", "retention.ms", "segment.bytes", "segment.index.bytes",
	"segment.jitter.ms", "segment.ms", "unclean.leader.election.enable",
}

// KafkaOnlyDefaults lists the Kafka settings for which PulseMQ accepts only the default value, because
// any other value asks for a feature or a limit that PulseMQ does not have. The map is read-only.
var KafkaOnlyDefaults = map[string]string{
	"errors.deadletterqueue.group.enable": "false",
	"max.decompressed.message.bytes":      "2147483639",
	"remote.log.delete.on.disable":        "false",
}

// IsKafkaSetting reports whether a key is KafkaSettingPrefix followed by one of KafkaSettingNames.
func IsKafkaSetting(key string) bool {
	name, ok := strings.CutPrefix(key, KafkaSettingPrefix)
	return ok && slices.Contains(KafkaSettingNames, name)
}

func kafkaSettingErrors(key, value string) ConfigErrors {
	if len(value) <= kafkaSettingBytesMax {
		return nil
	}
	return ConfigErrors{{Key: key, Problem: fmt.Sprintf("the value is %d bytes, but the limit is %d",
		len(value), kafkaSettingBytesMax)}}
}
