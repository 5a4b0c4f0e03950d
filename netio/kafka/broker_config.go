package kafka

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
)

// This file reports the broker settings that Streams, Connect, ksqlDB and consoles look for.

// nodeConfigs returns the settings that depend only on the node's configuration.
func nodeConfigs(c *core.Config) []describedConfig {
	node := strconv.Itoa(int(c.Broker.NodeID))
	return staticConfigs("broker.id", node, "node.id", node,
		"auto.create.topics.enable", strconv.FormatBool(c.Topics.AutoCreate),
		"delete.topic.enable", "true",
		"num.partitions", strconv.Itoa(c.Partitions.DefaultCount),
		"group.initial.rebalance.delay.ms", strconv.FormatInt(c.Kafka.InitialRebalanceDelay.Milliseconds(), 10),
		"transaction.max.timeout.ms", strconv.FormatInt(c.Transactions.TimeoutMax.Milliseconds(), 10),
		"offset.metadata.max.bytes", strconv.Itoa(core.KafkaMetadataBytesMax),
		"offsets.retention.minutes", strconv.Itoa(max(1, int(cmp.Or(c.Offsets.Retention, core.OffsetsRetentionAuto)/time.Minute))))
}

// brokerConfigs returns the node's settings, and those that a topic would get if it were created now.
func (s *session) brokerConfigs() []describedConfig {
	replicas, defaults := s.defaultReplicas(), s.topicDefaults()
	pairs := []string{"default.replication.factor", strconv.Itoa(replicas)}
	for _, c := range topicConfigs(&core.Topic{Config: defaults}, replicas) {
		switch c.Name {
		case "retention.ms":
			hours := *c.Value
			if hours != "-1" { // rounded down; as in Kafka, log.retention.ms takes precedence
				hours = strconv.Itoa(int(defaults.RetentionTime / time.Hour))
			}
			pairs = append(pairs, "log.retention.ms", *c.Value, "log.retention.hours", hours)
		case "cleanup.policy", "retention.bytes", "segment.bytes", "message.timestamp.type":
			pairs = append(pairs, "log."+c.Name, *c.Value)
		case "max.message.bytes":
			pairs = append(pairs, "message.max.bytes", *c.Value)
		case minInSyncKey:
			pairs = append(pairs, c.Name, *c.Value)
		}
	}
	return slices.Concat(s.reactor.settings.NodeConfigs, staticConfigs(pairs...))
}

// topicDefaults returns the settings of a new topic. The cluster's defaults replace the node's.
func (s *session) topicDefaults() core.TopicConfig {
	if v, ok := s.reactor.View().(interface{ TopicDefaults() core.TopicConfig }); ok {
		return v.TopicDefaults()
	}
	return s.reactor.settings.TopicDefaults
}

// staticConfigs converts alternating names and values.
func staticConfigs(pairs ...string) (configs []describedConfig) {
	for pair := range slices.Chunk(pairs, 2) {
		configs = append(configs, describedConfig{Name: pair[0], Value: &pair[1], ReadOnly: true,
			Source: kmsg.ConfigSourceStaticBrokerConfig, ConfigType: kmsg.ConfigTypeString})
	}
	return configs
}
