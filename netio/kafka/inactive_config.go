package kafka

import (
	"math"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
)

// Some of Kafka's topic settings have no effect in PulseMQ. They are reported even if they are unset, because
// Spring refuses to change a setting that it can't read. Each default describes what PulseMQ does.

var noLimit = strconv.FormatInt(math.MaxInt64, 10)

// fixedConfigs are the defaults that are the same for every topic.
var fixedConfigs = []describedConfig{
	defaultConfig("compression.type", kmsg.ConfigTypeString, "producer"),
	// With that compression type, Kafka ignores the levels too.
	defaultConfig("compression.gzip.level", kmsg.ConfigTypeInt, "-1"),
	defaultConfig("compression.lz4.level", kmsg.ConfigTypeInt, "9"),
	defaultConfig("compression.zstd.level", kmsg.ConfigTypeInt, "3"),
	onlyDefault("errors.deadletterqueue.group.enable", kmsg.ConfigTypeBoolean),
	defaultConfig("file.delete.delay.ms", kmsg.ConfigTypeLong, "0"),
	defaultConfig("follower.replication.throttled.replicas", kmsg.ConfigTypeList, ""),
	defaultConfig("index.interval.bytes", kmsg.ConfigTypeInt, strconv.Itoa(core.IndexIntervalBytes)),
	defaultConfig("leader.replication.throttled.replicas", kmsg.ConfigTypeList, ""),
	onlyDefault("max.decompressed.message.bytes", kmsg.ConfigTypeInt),
	removedConfig("message.downconversion.enable", kmsg.ConfigTypeBoolean, "false"),
	removedConfig("message.format.version", kmsg.ConfigTypeString, "3.0-IV1"),
	defaultConfig("message.timestamp.before.max.ms", kmsg.ConfigTypeLong, noLimit),
	removedConfig("message.timestamp.difference.max.ms", kmsg.ConfigTypeLong, noLimit),
	defaultConfig("min.cleanable.dirty.ratio", kmsg.ConfigTypeDouble, "0.5"), // segment's compactDirtyPercent
	defaultConfig("preallocate", kmsg.ConfigTypeBoolean, "false"),            // a segment's file grows in steps
	defaultConfig("remote.copy.lag.bytes", kmsg.ConfigTypeLong, "-1"),
	defaultConfig("remote.copy.lag.ms", kmsg.ConfigTypeLong, "0"),
	onlyDefault("remote.log.delete.on.disable", kmsg.ConfigTypeBoolean),
	defaultConfig("segment.index.bytes", kmsg.ConfigTypeInt, strconv.Itoa(math.MaxInt32)), // an index never ends its segment
	defaultConfig("segment.jitter.ms", kmsg.ConfigTypeLong, "0"),
	defaultConfig("unclean.leader.election.enable", kmsg.ConfigTypeBoolean, "false"),
}

// appendInactiveConfigs appends the defaults of all settings that have no effect.
func appendInactiveConfigs(configs []describedConfig, t *core.Topic, replicas int) []describedConfig {
	flushMessages := noLimit
	if t.Config.Durability == core.DurabilitySync {
		flushMessages = "1"
	}
	return append(append(configs, fixedConfigs...),
		defaultConfig("flush.messages", kmsg.ConfigTypeLong, flushMessages),
		defaultConfig(minInSyncKey, kmsg.ConfigTypeInt, strconv.Itoa(majority(replicas))))
}

func defaultConfig(name string, kind kmsg.ConfigType, value string) describedConfig {
	return describedConfig{Name: name, Value: &value, Source: kmsg.ConfigSourceDefaultConfig, ConfigType: kind}
}

func onlyDefault(name string, kind kmsg.ConfigType) describedConfig {
	return defaultConfig(name, kind, core.KafkaOnlyDefaults[name])
}

// removedConfig returns the default of a setting that Kafka 4 rejects. It is read-only, so that tools don't copy it there.
func removedConfig(name string, kind kmsg.ConfigType, value string) describedConfig {
	c := defaultConfig(name, kind, value)
	c.ReadOnly = true
	return c
}

// hasRoomForDefaults reports whether a response with all defaults would fit, with a quarter to spare for long values.
func (s *session) hasRoomForDefaults(m *kmsg.DescribeConfigsRequest, room int) bool {
	typical := requestedConfigs(topicConfigs(&core.Topic{Config: s.topicDefaults()}, 1), nil, m)
	return len(m.Resources)*describedBytes(typical) <= room/4*3
}

// isOptionalDefault reports whether a setting is left out to make room for more topics. Release 0.7 never reported these.
func isOptionalDefault(c describedConfig) bool {
	switch c.Name {
	case "compression.type", minInSyncKey, "unclean.leader.election.enable":
		return false
	}
	_, active := nativeKeys[topicKey(c.Name)]
	return !active && c.Source == kmsg.ConfigSourceDefaultConfig
}
