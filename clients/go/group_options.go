package pulsemq

import (
	"context"
	"errors"
	"time"
)

// A GroupOption configures [Client.NewGroupConsumer].
type GroupOption func(*groupConfig)

// GroupPartition is a partition that is assigned to a group member.
type GroupPartition struct {
	Topic     string
	Partition uint32
	Offset    int64 // where reading starts; in OnRevoked and OnLost, where it stopped
}

// groupConfig holds the GroupConsumer options.
type groupConfig struct {
	memberConfig
	concurrency  int
	maxPoll      time.Duration
	commit       time.Duration // 0: manual
	onlyExplicit bool          // only the application commits
	start        Start
	startNone    bool
	assigned     rebalance
	prepare      func(context.Context, *GroupConsumer, []GroupPartition) error
	revoked      rebalance
	lost         rebalance
	consumer     []ConsumerOption
}

// commitIntervalDefault also applies in manual mode.
const commitIntervalDefault = time.Second

// isManual reports whether messages may stay open across reads.
func (c *groupConfig) isManual() bool { return c.commit == 0 }

func groupConfigDefault() groupConfig {
	return groupConfig{memberConfig: memberConfig{session: 30 * time.Second,
		rebalance: time.Minute}, concurrency: 1, maxPoll: 5 * time.Minute, commit: commitIntervalDefault, start: StartEarliest(),
		consumer: []ConsumerOption{ConsumerReset(ConsumerResetEarliest)}}
}

// GroupTopics sets the topics to consume. If a topic does not exist yet, the consumer picks it up
// when it is created.
func GroupTopics(topics ...string) GroupOption {
	return func(c *groupConfig) { c.topics = append(c.topics, topics...) }
}

// GroupAutoCreate creates the missing topics in [GroupTopics], if the broker has topics.auto-create=true. By
// default, the consumer waits for them.
func GroupAutoCreate() GroupOption {
	return func(c *groupConfig) { c.autoCreate = true }
}

// GroupPattern consumes every current and future topic whose entire name matches a regular
// expression.
//
// The pattern skips the dead-letter topic of each topic that it matches. To consume one anyway, name it
// in [GroupTopics].
func GroupPattern(pattern string) GroupOption {
	return func(c *groupConfig) { c.pattern = pattern }
}

// GroupConcurrency sets how many partitions [GroupConsumer.Handle] and [GroupConsumer.HandleBatches] process at a time.
// Each partition's messages stay in order. The default is 1. To process one partition's keys in parallel, use a queue
// group with order=key.
func GroupConcurrency(n int) GroupOption { return func(c *groupConfig) { c.concurrency = n } }

// GroupInstance enables static membership. A process that rejoins with the same name within the
// session timeout gets its partitions back without a rebalance.
func GroupInstance(name string) GroupOption { return func(c *groupConfig) { c.instance = name } }

// GroupClientName sets the name shown for this consumer in group descriptions. The default is the
// [ClientName].
func GroupClientName(name string) GroupOption {
	return func(c *groupConfig) { c.clientName = name }
}

// GroupSessionTimeout sets how long the broker waits for a heartbeat before it removes the consumer
// from the group. Heartbeats are sent in the background, regardless of processing time. The default
// is 30 seconds.
func GroupSessionTimeout(d time.Duration) GroupOption {
	return func(c *groupConfig) { c.session = d }
}

// GroupRebalanceTimeout sets how long the consumer may take to finish its current messages and
// release revoked partitions. The default is 1 minute.
func GroupRebalanceTimeout(d time.Duration) GroupOption {
	return func(c *groupConfig) { c.rebalance = d }
}

// GroupMaxPollInterval sets how long the application may go without polling or committing. After
// that, the consumer leaves the group so that others can take over its partitions, and rejoins on
// the next Poll. The default is 5 minutes.
//
// In a Records loop, the limit applies to each message, and in Handle to each call. Poll limits its batch size to fit the
// interval, based on recent processing times.
func GroupMaxPollInterval(d time.Duration) GroupOption {
	return func(c *groupConfig) { c.maxPoll = d }
}

// GroupAutoCommit sets how often finished messages are committed. A message is finished when its handler
// returns nil, or when you ack it. The default is 1 second.
//
// An interval of 0 selects manual mode, in which you may read on while earlier messages are not acked. Use it to pass
// messages to other goroutines, or to collect several polls. Acked messages are still committed every second, in a
// rebalance and by Close. If a message is not acked within [GroupMaxPollInterval], the next read fails with [ErrUnfinished].
//
// In manual mode, a handler's success causes no commit, so a handler may collect messages for a later write. After
// that write, ack them or call [GroupConsumer.Commit].
func GroupAutoCommit(every time.Duration) GroupOption {
	return func(c *groupConfig) { c.commit = every }
}

// GroupExplicitCommitsOnly turns off all automatic commits, including those of a rebalance, of Close and of the start offset.
// Use it to look at a group's messages without consuming them. You still ack each message, but only your own commit stores an offset.
func GroupExplicitCommitsOnly() GroupOption { return func(c *groupConfig) { c.onlyExplicit = true } }

// GroupStart sets where the group starts in a partition that has no committed offset. The default
// is [StartEarliest]. [StartLatest] applies only to partitions that exist when the consumer is
// created; later topics and partitions are read from the beginning.
func GroupStart(at Start) GroupOption {
	return func(c *groupConfig) { c.start, c.startNone = at, false }
}

// GroupStartNone stops any partition that has no committed offset and reports a [PartitionError]
// that wraps [ErrNoOffset]. Call Seek to start the partition.
func GroupStartNone() GroupOption { return func(c *groupConfig) { c.startNone = true } }

// GroupOnAssigned sets a callback for newly assigned partitions. It runs before their first message
// is returned and may call Seek or Pause. Rebalance callbacks run one at a time in the background,
// never inside Poll or Commit.
//
// If the callback panics, the consumer reads nothing from those partitions and leaves its group, and every poll
// fails. To return an error instead, use [GroupHooks.Prepare].
func GroupOnAssigned(f func([]GroupPartition)) GroupOption {
	return func(c *groupConfig) { c.assigned.plain = f }
}

// GroupOnRevoked sets a callback for partitions that are being revoked. It runs after their last
// message is processed, and before their offsets are committed and another consumer takes over.
//
// In manual mode, a rebalance with this callback waits only for the messages of the last read. Finish and ack the earlier
// ones in the callback.
func GroupOnRevoked(f func([]GroupPartition)) GroupOption {
	return func(c *groupConfig) { c.revoked.plain = f }
}

// GroupOnLost sets a callback for partitions that were lost because the consumer was removed from
// the group. Other consumers may already own them, so their offsets can no longer be committed.
func GroupOnLost(f func([]GroupPartition)) GroupOption {
	return func(c *groupConfig) { c.lost.plain = f }
}

// GroupHooks holds callbacks like those of [GroupOnAssigned], [GroupOnRevoked] and [GroupOnLost]
// that also receive the consumer and a context. The context is canceled when the consumer stops
// waiting for the callback. Nil fields are skipped.
type GroupHooks struct {
	Assigned func(ctx context.Context, group *GroupConsumer, partitions []GroupPartition)
	Revoked  func(ctx context.Context, group *GroupConsumer, partitions []GroupPartition)
	Lost     func(ctx context.Context, group *GroupConsumer, partitions []GroupPartition)

	// Prepare runs after Assigned, and may fail. Use it to load state or seek to stored offsets. If it returns an error, the
	// consumer reads nothing from the partitions and leaves its group, and every poll returns that error.
	Prepare func(ctx context.Context, group *GroupConsumer, partitions []GroupPartition) error
}

// GroupOnRebalance sets the hooks that run when partitions are assigned, revoked or lost.
func GroupOnRebalance(hooks GroupHooks) GroupOption {
	return func(c *groupConfig) {
		c.assigned.hook, c.revoked.hook, c.lost.hook = hooks.Assigned, hooks.Revoked, hooks.Lost
		c.prepare = hooks.Prepare
	}
}

// GroupConsumerOptions passes options to the underlying [Consumer]. Two options behave differently
// in a group.
//
// [ConsumerReset] applies when the committed offset is no longer retained, and defaults to
// [ConsumerResetEarliest].
//
// [ConsumerStopAtEnd] ends the loop when all assigned partitions have been read to the end. A
// consumer with no partitions waits until other consumers leave or ctx is done.
func GroupConsumerOptions(options ...ConsumerOption) GroupOption {
	return func(c *groupConfig) { c.consumer = append(c.consumer, options...) }
}

// consumerOptions returns the reader's options. Partitions whose handlers are slow keep their prefetched records, so a high
// concurrency lowers the default fetch size. They then leave about half of the buffer to the other partitions.
func (c *groupConfig) consumerOptions() []ConsumerOption {
	defaults := consumerConfigDefault()
	fetchBytes := min(defaults.fetchBytes, defaults.bufferBytes/(4*c.concurrency))
	return append([]ConsumerOption{ConsumerFetchBytes(fetchBytes)}, c.consumer...)
}

// validate reports all invalid options at once.
func (c *groupConfig) validate(group string) error {
	var reader consumerConfig
	for _, option := range c.consumer {
		option(&reader)
	}
	faults := append(c.memberConfig.faults(group, "Group"),
		checkRange("GroupConcurrency", c.concurrency, 1, 1024),
		invalidIf(c.concurrency > 1 && reader.reuse,
			"ConsumerReuse would overwrite the messages of running handlers; remove it, or set GroupConcurrency to 1"),
		checkRange("GroupRebalanceTimeout", c.rebalance, 500*time.Millisecond, time.Hour),
		checkRange("GroupMaxPollInterval", c.maxPoll, time.Second, 24*time.Hour),
		checkRange("GroupAutoCommit", c.commit, 0, time.Hour),
		c.start.validate())
	return errors.Join(faults...)
}
