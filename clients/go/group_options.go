package pulsemq

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// GroupOption changes how a group consumer takes part in its group.
type GroupOption func(*groupConfig)

// GroupPartition is a partition that a member of a group reads.
type GroupPartition struct {
	Topic     string
	Partition uint32
	Offset    int64 // where it goes on; in OnRevoked and OnLost where it stopped
}

// groupConfig is what the options change.
type groupConfig struct {
	memberConfig
	maxPoll   time.Duration
	commit    time.Duration // 0: manual
	start     Start
	startNone bool
	assigned  rebalance
	revoked   rebalance
	lost      rebalance
	consumer  []ConsumerOption
}

func groupConfigDefault() groupConfig {
	return groupConfig{memberConfig: memberConfig{session: 30 * time.Second,
		rebalance: time.Minute}, maxPoll: 5 * time.Minute, commit: time.Second, start: StartEarliest(),
		consumer: []ConsumerOption{ConsumerReset(ConsumerResetEarliest)}}
}

// GroupTopics are the topics to read. A topic that does not exist yet is read once it does.
func GroupTopics(topics ...string) GroupOption {
	return func(c *groupConfig) { c.topics = append(c.topics, topics...) }
}

// GroupPattern reads every topic whose whole name matches a regular expression, also those that
// come later.
func GroupPattern(pattern string) GroupOption {
	return func(c *groupConfig) { c.pattern = pattern }
}

// GroupInstance makes a static member: a process that joins under the same name within the session
// time-out gets the partitions that the last one had, and nobody else's move.
func GroupInstance(name string) GroupOption { return func(c *groupConfig) { c.instance = name } }

// GroupClientName is shown to people who look at the group; by default it is that of ClientName.
func GroupClientName(name string) GroupOption {
	return func(c *groupConfig) { c.clientName = name }
}

// GroupSessionTimeout is after how long without a sign of life the member is removed; 30 s by
// default. Signs of life are sent in the background, however long a record takes.
func GroupSessionTimeout(d time.Duration) GroupOption {
	return func(c *groupConfig) { c.session = d }
}

// GroupRebalanceTimeout is how long the member may take to give partitions up; 1 minute by default.
// It waits for the records that are being processed.
func GroupRebalanceTimeout(d time.Duration) GroupOption {
	return func(c *groupConfig) { c.rebalance = d }
}

// GroupMaxPollInterval is the longest time for which the program may neither poll nor commit; 5
// minutes by default. In a loop over Records it is the time for one record; Poll returns no more
// records than fit in by how long those before took. A member that takes longer is stuck: it leaves
// the group, so that others go on with its partitions, and joins anew with its next Poll.
func GroupMaxPollInterval(d time.Duration) GroupOption {
	return func(c *groupConfig) { c.maxPoll = d }
}

// GroupMaxPoll is GroupMaxPollInterval under its first name. How many records a Poll returns is
// ConsumerPollRecords.
func GroupMaxPoll(d time.Duration) GroupOption { return GroupMaxPollInterval(d) }

// GroupAutoCommit is how often what has been processed is committed; every second by default. A
// record counts as processed when the next Poll, or the next step of the loop over Records, asks
// for more. 0 leaves it to Commit, also when partitions are given up and in Close: GroupOnRevoked
// is the place to commit what was processed of them.
func GroupAutoCommit(every time.Duration) GroupOption {
	return func(c *groupConfig) { c.commit = every }
}

// GroupStart is where the group begins in a partition that it has never committed to; StartEarliest
// by default. It may be a time. StartLatest is about what there is when the member is made: topics
// and partitions that come later are read from their first record.
func GroupStart(at Start) GroupOption {
	return func(c *groupConfig) { c.start, c.startNone = at, false }
}

// GroupStartNone stops a partition that the group has never committed to, and tells it by a
// PartitionError with ErrNoOffset: Seek begins it.
func GroupStartNone() GroupOption { return func(c *groupConfig) { c.startNone = true } }

// GroupOnAssigned is called with the partitions that came, before their first record: Seek has them
// begin elsewhere, and Pause not yet. Callbacks are called one at a time and in the background,
// never from Poll or Commit.
func GroupOnAssigned(f func([]GroupPartition)) GroupOption {
	return func(c *groupConfig) { c.assigned.plain = f }
}

// GroupOnRevoked is called with the partitions that are given up, after their last record was
// processed and before what was processed is committed and others get them.
func GroupOnRevoked(f func([]GroupPartition)) GroupOption {
	return func(c *groupConfig) { c.revoked.plain = f }
}

// GroupOnLost is called with partitions that others may have already: the member was removed.
// Nothing of them can be committed any more.
func GroupOnLost(f func([]GroupPartition)) GroupOption {
	return func(c *groupConfig) { c.lost.plain = f }
}

// GroupHooks are what GroupOnAssigned, GroupOnRevoked and GroupOnLost are, for functions that ask
// others: they get the consumer, and a context that ends when nobody waits for them any more. Those
// that are nil are not called.
type GroupHooks struct {
	Assigned func(ctx context.Context, group *GroupConsumer, partitions []GroupPartition)
	Revoked  func(ctx context.Context, group *GroupConsumer, partitions []GroupPartition)
	Lost     func(ctx context.Context, group *GroupConsumer, partitions []GroupPartition)
}

// GroupOnRebalance calls hooks when partitions come and go.
func GroupOnRebalance(hooks GroupHooks) GroupOption {
	return func(c *groupConfig) {
		c.assigned.hook, c.revoked.hook, c.lost.hook = hooks.Assigned, hooks.Revoked, hooks.Lost
	}
}

// GroupConsumerOptions are options of the consumer that reads the partitions. Two mean something
// else in a group: ConsumerReset says what happens when the committed offset does not exist any
// more, and is ConsumerResetEarliest by default; ConsumerStopAtEnd ends the loop when all that the
// member was given is read to its end. A member that was given nothing waits until others have
// left, or until ctx ends.
func GroupConsumerOptions(options ...ConsumerOption) GroupOption {
	return func(c *groupConfig) { c.consumer = append(c.consumer, options...) }
}

// GroupReads is GroupConsumerOptions under its first name.
func GroupReads(options ...ConsumerOption) GroupOption { return GroupConsumerOptions(options...) }

// validate reports every fault at once.
func (c *groupConfig) validate(group string) error {
	faults := c.memberConfig.faults(group, "Group")
	for _, d := range []struct {
		option   string
		d        time.Duration
		min, max time.Duration
	}{{"GroupRebalanceTimeout", c.rebalance, 500 * time.Millisecond, time.Hour},
		{"GroupMaxPollInterval", c.maxPoll, time.Second, 24 * time.Hour},
		{"GroupAutoCommit", c.commit, 0, time.Hour}} {
		if d.d < d.min || d.d > d.max {
			faults = append(faults, fmt.Errorf("%s is %v; it must be between %v and %v", d.option, d.d, d.min,
				d.max))
		}
	}
	if err := c.start.validate(); err != nil {
		faults = append(faults, err)
	}
	return errors.Join(faults...)
}
