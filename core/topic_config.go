package core

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// TopicConfig is the effective configuration of one topic.
type TopicConfig struct {
	Durability          Durability
	FlushTime           time.Duration
	FlushBytes          Size
	RetentionTime       time.Duration
	RetentionBytes      Size // per partition
	RetentionUnfinished int  // UnfinishedKeep, UnfinishedDelete or UnfinishedReject
	RetentionStrict     bool
	SegmentBytes        Size
	SegmentTime         time.Duration
	Cleanup             CleanupPolicy
	CompactionLagMin    time.Duration
	CompactionLagMax    time.Duration
	TombstoneRetention  time.Duration
	MessageBytesMax     Size // of one record batch as sent
	Timestamp           TimestampType
	TimestampAheadMax   time.Duration
	CompressionValidate bool
	Overload            Overload
	LeaderRacks         string // see SplitRacks
	Queue               QueueConfig
	FormerSources       FormerSources
	Message             MessageConfig
	Remote              TopicRemoteConfig
	RemoteCopyDisabled  bool // Kafka's way to clear Remote.Enabled
	Mirror              bool // only a mirror may write to the topic
	MirrorState         MirrorState
}

// CleanupPolicy selects how old records are removed from a topic.
type CleanupPolicy uint8

const (
	// CleanupDelete removes whole segments by age and size.
	CleanupDelete CleanupPolicy = iota
	// CleanupCompact keeps the newest record of each key.
	CleanupCompact
	// CleanupCompactDelete does both.
	CleanupCompactDelete
)

var cleanupPolicies = []string{"delete", "compact", "compact,delete"}

// Compacts reports whether only the newest record of each key is kept.
func (p CleanupPolicy) Compacts() bool { return p != CleanupDelete }

// String returns the policy as it is written in the configuration.
func (p CleanupPolicy) String() string { return cleanupPolicies[p] }

// TimestampType selects which clock provides a record's timestamp.
type TimestampType uint8

const (
	// TimestampCreate keeps the producer's timestamp.
	TimestampCreate TimestampType = iota
	// TimestampAppend uses the broker's time at the append.
	TimestampAppend
)

var timestampTypes = []string{"create", "append"}

// String returns the type as it is written in the configuration.
func (t TimestampType) String() string { return timestampTypes[t] }

// TopicKey declares one configuration key of a topic.
type TopicKey struct {
	Name   string
	Broker string // the broker key that holds its default; "" when the default is fixed
	Domain
	Doc   string
	field func(*TopicConfig) any
}

// Fixed returns the default of a key that has no broker-level key, in configuration syntax.
func (k TopicKey) Fixed() string {
	fixed := new(Config).TopicDefaults()
	return k.format(load(k.field(&fixed)))
}

// Number returns a size in bytes or a duration in milliseconds, or math.MaxInt64 if the value is
// unlimited. The second result is false for other kinds of keys.
func (k TopicKey) Number(c *TopicConfig) (int64, bool) {
	n := load(k.field(c)).number
	if k.Kind == KindDuration && n != math.MaxInt64 {
		n /= int64(time.Millisecond)
	}
	return n, k.Kind == KindSize || k.Kind == KindDuration
}

// Nearest fits a number of milliseconds or bytes into the range of the key. As in Kafka, a negative
// number means no limit.
func (k TopicKey) Nearest(n int64) string {
	minimum, limit := k.Min, k.Max
	if k.Kind == KindDuration {
		minimum, limit = time.Duration(minimum).Milliseconds(), time.Duration(limit).Milliseconds()
	}
	if k.Unlimited && (n < 0 || n > limit) {
		return wordUnlimited
	}
	return strconv.FormatInt(min(max(n, minimum), limit), 10)
}

// topicKeys declares every topic key, in the order in which they are listed.
var topicKeys = []TopicKey{
	{"durability", "durability.mode", Domain{Kind: KindChoice, Choices: durabilityNames[:]},
		"When the broker acknowledges a message: after fsync (`sync`), after the write but shortly before fsync (`batch`), or once it is in memory (`none`). Changing to a stronger level fsyncs the partition first.",
		func(c *TopicConfig) any { return &c.Durability }},
	{"flush.ms", "durability.flush-ms", inMillis(flushTimeDomain),
		"With `batch` durability, the longest time between a write and its fsync.",
		func(c *TopicConfig) any { return &c.FlushTime }},
	{"flush.bytes", "durability.flush-bytes", flushBytesDomain,
		"With `batch` durability, the most bytes that may be waiting for fsync.",
		func(c *TopicConfig) any { return &c.FlushBytes }},
	{"retention.ms", "retention.ms", inMillis(retentionTimeDomain),
		"How long messages are kept. The broker removes older messages once per storage.retention-interval. See also retention.strict.",
		func(c *TopicConfig) any { return &c.RetentionTime }},
	{"retention.bytes", "retention.bytes", retentionBytesDomain,
		"How many bytes of messages each partition keeps. Beyond that, the oldest segments are deleted, unless they have unfinished jobs (see retention.unfinished). A segment is at most half this size. Committed offsets have a separate limit of the same size.",
		func(c *TopicConfig) any { return &c.RetentionBytes }},
	{"retention.unfinished", "", Domain{Kind: KindChoice, Choices: []string{"keep", "delete", "reject-producers"}},
		"Whether retention deletes jobs that a queue group has not finished. With `keep`, it doesn't, and a partition rejects new messages while its unfinished jobs or waiting dead letters fill retention.bytes. `reject-producers` also keeps all messages while the topic has no queue group. With `delete`, retention ignores jobs.",
		func(c *TopicConfig) any { return &c.RetentionUnfinished }},
	{"retention.strict", "", Domain{Kind: KindBool},
		"Hide expired messages from Kafka consumers too. By default, a Kafka consumer that asks for an expired message's offset gets it until its segment is deleted, so that replays from the earliest offset don't fail.",
		func(c *TopicConfig) any { return &c.RetentionStrict }},
	{"segment.bytes", "storage.segment-size", segmentBytesDomain,
		"Size at which a partition starts a new segment file.",
		func(c *TopicConfig) any { return &c.SegmentBytes }},
	{"segment.ms", "storage.segment-ms", inMillis(segmentTimeDomain),
		"Age at which a partition starts a new segment file, so that retention can delete the old one.",
		func(c *TopicConfig) any { return &c.SegmentTime }},
	{"cleanup.policy", "", Domain{Kind: KindChoice, Choices: cleanupPolicies},
		"How old messages are removed: `delete` removes them by age and size, `compact` keeps the newest message for each key, and `compact,delete` does both.",
		func(c *TopicConfig) any { return &c.Cleanup }},
	{"min.compaction.lag.ms", "", compactionTimeDomain(0),
		"How long compaction ignores a new message. Until then, the message is not removed and does not replace older messages with the same key.",
		func(c *TopicConfig) any { return &c.CompactionLagMin }},
	{"max.compaction.lag.ms", "", compactionTimeDomain(time.Millisecond),
		"Maximum time until a message is compacted, even on a quiet topic. Compaction can start several minutes later than this, because the broker checks only periodically (storage.compaction-interval and storage.retention-interval).",
		func(c *TopicConfig) any { return &c.CompactionLagMax }},
	{"delete.retention.ms", "", compactionTimeDomain(0),
		"How long a tombstone (a message with a null value) is kept. The time starts when compaction removes the key's older messages. A consumer that lags by more than this time can miss the tombstone.",
		func(c *TopicConfig) any { return &c.TombstoneRetention }},
	{"max.message.bytes", "producer.max-batch-bytes", batchBytesDomain,
		"Maximum size of a batch as sent, after any compression. Only Kafka producers can exceed producer.max-batch-bytes, and only if memory.limit has room for their batches.",
		func(c *TopicConfig) any { return &c.MessageBytesMax }},
	{"message.timestamp.type", "topics.timestamp-type",
		Domain{Kind: KindChoice, Choices: timestampTypes},
		"Whether messages carry the producer's timestamp (`create`) or the broker's (`append`).",
		func(c *TopicConfig) any { return &c.Timestamp }},
	{"message.timestamp.ahead.max.ms", "topics.timestamp-ahead-max", inMillis(timestampAheadDomain),
		"How far a producer's timestamp may be ahead of the broker's clock. A batch with a later timestamp is rejected.",
		func(c *TopicConfig) any { return &c.TimestampAheadMax }},
	{"compression.validate", "topics.validate-compressed", Domain{Kind: KindBool},
		"Decompress compressed batches to validate their records before accepting them. Turn this off only if you trust all producers, because an invalid batch stops consumers. Uncompressed batches and those of compacted topics are always validated. A mirror checks compressed batches only if its topic sets this to true.",
		func(c *TopicConfig) any { return &c.CompressionValidate }},
	{"producer.overload", "producer.overload", Domain{Kind: KindChoice, Choices: overloads},
		"What happens to a batch when memory is short: `reject` returns OVERLOADED immediately, `delay` holds the batch until there is room, and `throttle` slows producers down before memory runs out.",
		func(c *TopicConfig) any { return &c.Overload }},
	{"leader.racks", "", Domain{Kind: KindText, Noun: "list of racks", Check: rackListProblem},
		"Comma-separated racks (broker.rack) in which the topic's leaders should be, in any order. Other racks lead only while no replica in these can, so run pulsectl cluster balance after a change. If this is empty, no rack is preferred. pulsectl cluster prefer-racks sets the default.",
		func(c *TopicConfig) any { return &c.LeaderRacks }},
	{"queue.window.max", "", Domain{Kind: KindCount, Min: 1, Max: QueueWindowMax},
		"How many jobs a queue group may have in flight in a partition. Jobs that wait for a retry, a snooze, their key or the dead-letter topic don't count.",
		func(c *TopicConfig) any { return &c.Queue.WindowMax }},
	{"queue.ack.timeout.ms", "", inMillis(durationRange(QueueAckTimeoutMin, QueueAckTimeoutMax)),
		"Default lease time (visibility timeout): how long a worker has to finish a job before it is delivered again. A worker can request a different time.",
		func(c *TopicConfig) any { return &c.Queue.AckTimeout }},
	{"queue.max.deliveries", "", deliveriesDomain,
		"Maximum number of attempts for a job. If the last attempt fails, the job is dead-lettered.",
		func(c *TopicConfig) any { return &c.Queue.DeliveriesMax }},
	{"queue.backoff.ms", "topics.queue-backoff", backoffDomain,
		"Delays before a failed job is retried, one for each retry. If there are more retries than delays, the last delay repeats.",
		func(c *TopicConfig) any { return &c.Queue.Backoff }},
	{"queue.backoff.jitter.percent", "", jitterDomain,
		"Maximum random increase of a nacked job's backoff, in percent. It keeps jobs that fail together from being retried together.",
		func(c *TopicConfig) any { return &c.Queue.JitterPercent }},
	{"queue.attempts", "", Domain{Kind: KindChoice, Choices: queueAttempts},
		"When a job's attempt count is written to disk: before each delivery (`durable`), or when the attempt ends (`relaxed`). With `relaxed`, an attempt that a broker crash interrupts is not counted.",
		func(c *TopicConfig) any { return &c.Queue.Attempts }},
	{"queue.priorities", "", Domain{Kind: KindCount, Min: 1, Max: QueuePrioritiesMax},
		"Number of priority levels for queue groups. Level 0 is the lowest. A priority above the top level is treated as the top level. While jobs are waiting, each level gets four times as many deliveries as the level below. If you lower this setting, an existing group keeps its levels until you reset its offsets.",
		func(c *TopicConfig) any { return &c.Queue.Priorities }},
	{"queue.groups", "", Domain{Kind: KindText, Noun: "list of groups", Check: groupListProblem},
		"Comma-separated queue groups that may start on this topic. pulsectl queue create and the SDKs add each group that they create, so a worker with a mistyped group name gets an error. If this is empty, any group may start. Groups that have already started are not affected.",
		func(c *TopicConfig) any { return &c.Queue.Groups }},
	{"queue.error.max.bytes", "", Domain{Kind: KindCount, Min: 16, Max: QueueErrorBytesMax},
		"How much of its last error a job keeps while it waits for a retry. A partition stores 512 KiB of these errors, so a lower value keeps them for more jobs. Dead letters are not affected.",
		func(c *TopicConfig) any { return &c.Queue.ErrorBytesMax }},
	{"queue.failures.max", "", Domain{Kind: KindCount, Min: QueueFailureRangesMin, Max: QueueFailureRangesMax},
		"How many failed jobs a queue group tracks individually in a partition. Beyond that, a lookup can't tell the outcome of the jobs near a failure whose dead letter has been deleted.",
		func(c *TopicConfig) any { return &c.Queue.FailureRanges }},
	{"dead.letter.topic", "", deadLetterDomain,
		"Topic that receives jobs that have failed permanently. It must exist and must not be compacted. If this is empty, failed jobs stay in their partition until you requeue or discard them.",
		func(c *TopicConfig) any { return &c.Queue.DeadLetterTopic }},
	{"dead.letter.former.sources", "", formerSourcesDomain,
		"Comma-separated topics that once sent their failed jobs here, or `*` for all topics. An ACL that denies reading one of them also closes this topic. The broker adds a topic when its dead.letter.topic changes or it is deleted. Names can't be removed.",
		func(c *TopicConfig) any { return (*string)(&c.FormerSources) }},
	{"message.ttl.ms", "", inMillis(orUnlimited(durationRange(time.Millisecond, tenYears))),
		"Time to live, counted from when a message is stored. An expired message is no longer delivered, and retention removes it.",
		func(c *TopicConfig) any { return &c.Message.TTL }},
	{"queue.expired", "", Domain{Kind: KindChoice, Choices: expiredPolicies},
		"What a queue group does with an expired job: `drop` discards it, and `dead-letter` treats it as if its last attempt had failed. With `dead-letter`, expired messages stay on disk for retention.ms.",
		func(c *TopicConfig) any { return &c.Message.Expired }},
	{"dedup.window.ms", "", inMillis(durationRange(0, 30*Day)),
		"How long the topic remembers a stored message's ID and drops new messages with the same ID. 0 turns deduplication off.",
		func(c *TopicConfig) any { return &c.Message.DedupWindow }},
	{"remote.storage.enable", "remote.storage.enable", Domain{Kind: KindBool},
		"Upload the topic to the bucket (remote.url), so that it can keep more than fits on the local disk and can be restored after a disaster. Turning this off stops the uploads and loses no messages.",
		func(c *TopicConfig) any { return &c.Remote.Enabled }},
	{"remote.log.copy.disable", "", Domain{Kind: KindBool},
		"Kafka's way to stop the uploads. While this is `true`, remote.storage.enable is `false`.",
		func(c *TopicConfig) any { return &c.RemoteCopyDisabled }},
	{"local.retention.ms", "local.retention.ms", localRetentionTimeDomain,
		"How long a tiered topic keeps messages on the local disk. A message stays there at least until it has been uploaded. Compacted topics keep all their messages on the local disk.",
		func(c *TopicConfig) any { return &c.Remote.LocalRetentionTime }},
	{"local.retention.bytes", "local.retention.bytes", localRetentionBytesDomain,
		"How many bytes each partition of a tiered topic keeps on the local disk. Beyond that, the oldest segments that have been uploaded are deleted from the disk.",
		func(c *TopicConfig) any { return &c.Remote.LocalRetentionBytes }},
	{"remote.restore.point.ms", "remote.restore.point.ms", restorePointDomain,
		"How often each partition of a tiered topic uploads a restore point, if it has changed. A restore from the bucket loses what happened after the last restore point.",
		func(c *TopicConfig) any { return &c.Remote.RestorePointTime }},
	{"mirror", "", Domain{Kind: KindBool},
		"Make the topic a copy of a topic in another cluster. Only pulsectl mirror can write to it, until pulsectl mirror promote turns this setting off.",
		func(c *TopicConfig) any { return &c.Mirror }},
	{"mirror.source.id", "", Domain{Kind: KindText, Noun: "topic ID", Check: mirrorSourceProblem},
		"The ID of the topic that a mirror copies. pulsectl mirror sets it, and stops copying if the source topic is recreated or belongs to the wrong cluster.",
		func(c *TopicConfig) any { return &c.MirrorState.Source }},
	{"mirror.keep.history", "", Domain{Kind: KindBool},
		"Make the mirror keep the messages that its source deletes, and never shorten its retention. pulsectl mirror run --keep-history sets it.",
		func(c *TopicConfig) any { return &c.MirrorState.KeepHistory }},
	{"mirror.own.settings", "", mirrorTextDomain("list of settings"),
		"Comma-separated settings that the mirror doesn't copy from its source. pulsectl mirror run --config adds to this list.",
		func(c *TopicConfig) any { return &c.MirrorState.OwnSettings }},
	{"mirror.selection", "", mirrorTextDomain("list of patterns"),
		"The topics that pulsectl mirror run copies along with this one. A promotion fails while one of them has not been copied.",
		func(c *TopicConfig) any { return &c.MirrorState.Selection }},
	{"mirror.problem", "", mirrorTextDomain("text"),
		"Why the mirror is not following its source. pulsectl mirror run sets it, and removes it when the problem is gone.",
		func(c *TopicConfig) any { return &c.MirrorState.Problem }},
	{"mirror.divergence", "", mirrorTextDomain("text"),
		"Why the mirror's messages may differ from its source's. pulsectl mirror sets it, and doesn't promote the topic until you remove it.",
		func(c *TopicConfig) any { return &c.MirrorState.Divergence }},
	{"mirror.caught.up", "", mirrorTextDomain("time"),
		"A time up to which the mirror has all of its source's messages. pulsectl mirror sets it, to detect a stale copy and missed tombstones.",
		func(c *TopicConfig) any { return &c.MirrorState.CaughtUp }},
	{"mirror.promoted.offsets", "", mirrorTextDomain("list of offsets"),
		"The partitions' end offsets when the mirror was promoted, and which scheduled messages it had copied. pulsectl mirror sets it, to detect later writes to the source.",
		func(c *TopicConfig) any { return &c.MirrorState.PromotedOffsets }},
	{"mirror.source.ages", "", boundedTextDomain("list of times and offsets", SourceAgesBytesMax),
		"When the mirror's source stored the copied messages, so that retention.ms counts from then. pulsectl mirror sets it. Without it, retention.ms counts from when they were copied.",
		func(c *TopicConfig) any { return &c.MirrorState.SourceAges }},
	{"mirror.held.groups", "", boundedTextDomain("list of groups", HeldGroupsBytesMax),
		"Comma-separated groups that get no messages from the mirror until it is promoted. pulsectl mirror run sets it.",
		func(c *TopicConfig) any { return &c.MirrorState.HeldGroups }},
	{"mirror.held.selection", "", boundedTextDomain("list of patterns", HeldGroupsBytesMax),
		"Comma-separated patterns of more groups that get no messages from the mirror until it is promoted. A pattern that begins with ! excludes groups. pulsectl mirror sets it.",
		func(c *TopicConfig) any { return &c.MirrorState.HeldSelection }},
	{"mirror.released.groups", "", boundedTextDomain("list of groups", HeldGroupsBytesMax),
		"Comma-separated groups that get messages from the mirror even if it holds them. pulsectl mirror promote sets it, so that consumers without an offset start before the producers.",
		func(c *TopicConfig) any { return &c.MirrorState.ReleasedGroups }},
	{"mirror.max.lag.ms", "", inMillis(orUnlimited(durationRange(time.Second, tenYears))),
		"The alert MirrorProblem is raised if the mirror has not been caught up for this long. pulsectl mirror run sets it to 10m, unless the topic has its own value.",
		func(c *TopicConfig) any { return &c.MirrorState.LagMax }},
}

func compactionTimeDomain(least time.Duration) Domain {
	return inMillis(orUnlimited(durationRange(least, tenYears)))
}

// TopicKeys returns the declarations in the order in which they are listed.
func TopicKeys() []TopicKey { return slices.Clone(topicKeys) }

// ParseTopicConfig applies the given settings to the defaults. Errors are sorted by key. If there
// are any, the returned config must not be used.
func ParseTopicConfig(given map[string]string, defaults TopicConfig) (TopicConfig, ConfigErrors) {
	config, errs := defaults, ConfigErrors(nil)
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if IsKafkaSetting(name) {
			errs = append(errs, kafkaSettingErrors(name, given[name])...)
			continue
		}
		at := slices.IndexFunc(topicKeys, func(k TopicKey) bool { return k.Name == name })
		if at < 0 {
			errs = append(errs, ConfigError{Key: name, Problem: unknownTopicKey(name)})
			continue
		}
		v, err := topicKeys[at].parse(given[name])
		if err != nil {
			errs = append(errs, ConfigError{Key: name, Value: given[name], Problem: err.Error()})
			continue
		}
		store(topicKeys[at].field(&config), v)
	}
	config.Remote.Enabled = config.Remote.Enabled && !config.RemoteCopyDisabled
	if config.CompactionLagMax != 0 && config.CompactionLagMax < config.CompactionLagMin {
		errs = append(errs, ConfigError{Key: "max.compaction.lag.ms",
			Value: FormatDuration(config.CompactionLagMax),
			Problem: fmt.Sprintf("must be at least min.compaction.lag.ms (%s)",
				FormatDuration(config.CompactionLagMin))})
	}
	return config, errs
}

// SettingSource says where an effective value of a topic comes from.
type SettingSource string

const (
	SourceDefault SettingSource = "default" // the broker's configuration
	SourceTopic   SettingSource = "topic"   // the topic's override
)

// TopicSetting is one line of a topic's description.
type TopicSetting struct {
	Name   string
	Value  string
	Source SettingSource
}

// List describes the effective configuration, one entry per key in the order of
// the declarations. given holds the topic's overrides.
func (c TopicConfig) List(given map[string]string) []TopicSetting {
	list := make([]TopicSetting, len(topicKeys))
	for i, key := range topicKeys {
		list[i] = TopicSetting{key.Name, key.format(load(key.field(&c))), SourceDefault}
		if _, own := given[key.Name]; own {
			list[i].Source = SourceTopic
		}
	}
	return list
}

// TopicKeyNames returns the names of the topic keys.
func TopicKeyNames() []string {
	names := make([]string, len(topicKeys))
	for i, key := range topicKeys {
		names[i] = key.Name
	}
	return names
}

// didYouMean returns the hint for an error about an unknown name. It suggests the known names with
// the same words, or else the closest name, and falls back to the text in all.
func didYouMean(name string, known []string, all string) string {
	if those := sameWords(name, known); len(those) > 0 {
		return "; did you mean " + strings.Join(those, " or ") + "?"
	}
	if near := Nearest(name, known); near != "" {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return "; " + all
}

// unknownTopicKey explains that a topic has no such setting, and what the user may have meant.
func unknownTopicKey(name string) string {
	if slices.Contains(QueueGroupKeyNames(), name) {
		return "this is a queue group setting, not a topic setting: use pulsectl queue alter GROUP --config " +
			name + "=VALUE"
	}
	return "unknown topic setting" + didYouMean(name, TopicKeyNames(),
		"the settings are "+strings.Join(TopicKeyNames(), ", "))
}
