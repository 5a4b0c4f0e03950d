package main

import (
	"slices"
	"strings"
)

// A feature is a choice of settings that a history makes before its first step.
type feature struct {
	name    string
	percent int    // how many histories have it
	not     string // an earlier feature that excludes it
	// topic and group are settings, separated by spaces. An @ stands for the history's topic.
	topic, group string
}

const compaction = " min.compaction.lag.ms=1ms max.compaction.lag.ms=200ms delete.retention.ms=200ms"

var features = []feature{
	{name: "partitions", percent: 50},
	{name: "two-groups", percent: 60},
	{name: "priorities", percent: 50, topic: "queue.priorities=3"},
	{name: "size-limit", percent: 40, topic: "retention.bytes=1MiB"},
	{name: "delete-unfinished", percent: 15, topic: "retention.unfinished=delete"},
	{name: "reject-producers", percent: 35, not: "delete-unfinished", topic: "retention.unfinished=reject-producers"},
	{name: "compact", percent: 20, topic: "cleanup.policy=compact" + compaction},
	{name: "compact-delete", percent: 25, not: "compact", topic: "cleanup.policy=compact,delete" + compaction},
	{name: "small-segments", percent: 40, topic: "segment.bytes=1MiB segment.ms=2s retention.strict=true"},
	{name: "tiering", percent: 45,
		topic: "remote.storage.enable=true remote.restore.point.ms=10s local.retention.ms=0s local.retention.bytes=0B"},
	{name: "relaxed", percent: 40, topic: "durability=batch flush.ms=20ms flush.bytes=64KiB queue.attempts=relaxed"},
	{name: "ingest", percent: 50, topic: "max.message.bytes=512KiB message.timestamp.type=append " +
		"message.timestamp.ahead.max.ms=1m compression.validate=false producer.overload=delay"},
	{name: "ids", percent: 50, topic: "dedup.window.ms=1h"},
	{name: "topic-ttl", percent: 40, topic: "message.ttl.ms=2d queue.expired=dead-letter"},
	{name: "retry-policy", percent: 50, topic: "queue.max.deliveries=2 queue.backoff.ms=10ms queue.backoff.jitter.percent=20"},
	{name: "queue-limits", percent: 50, topic: "queue.window.max=3 queue.ack.timeout.ms=10m queue.error.max.bytes=64 " +
		"queue.failures.max=32 queue.groups=@.g0,@.g1,@.g2,@.g3"},
	{name: "dead-letters", percent: 40, topic: "dead.letter.topic=@.dead"},
	{name: "dead-letter-chain", percent: 40},
	{name: "group-dead-letters", percent: 35, group: "dead.letter.topic=@.failed"},
	{name: "group-retry-policy", percent: 40, group: "queue.max.deliveries=3 queue.backoff.ms=5ms queue.backoff.jitter.percent=10"},
	{name: "filter", percent: 55, group: "filter=header.type=a"},
	{name: "order", percent: 40, group: "order=key"},
	{name: "group-limits", percent: 40, group: "max.in.flight=50 max.rate=100000 key.max.in.flight=1000 key.max.rate=100000 " +
		"breaker.failure.percent=100 breaker.deliveries=100000 breaker.pause.ms=100ms"},
	{name: "cluster", percent: 20},
	{name: "pinned", percent: 60, topic: "leader.racks=rack-1,rack-2"},
	{name: "offline-commits", percent: 70},
}

// settingsOf returns the topic settings and the group settings that a history has chosen.
func settingsOf(h history, name string) (topic, group map[string]string) {
	// The default number of attempts differs between the releases of an upgrade.
	topic, group = map[string]string{"queue.max.deliveries": "5"}, map[string]string{}
	parse := func(to map[string]string, settings string) {
		for setting := range strings.FieldsSeq(strings.ReplaceAll(settings, "@", name)) {
			key, value, _ := strings.Cut(setting, "=")
			to[key] = value
		}
	}
	for _, f := range features {
		if slices.Contains(h.features, f.name) {
			parse(topic, f.topic)
			parse(group, f.group)
		}
	}
	return topic, group
}
