package pulsemq

import (
	"errors"
	"time"
)

// A QueueOption configures [Client.NewQueueConsumer].
type QueueOption func(*queueConfig)

// queueConfig holds the QueueConsumer options.
type queueConfig struct {
	memberConfig
	concurrency int
	prefetch    int // 0 means adaptive; see pace
	ackTimeout  time.Duration
	handleMax   time.Duration
	start       Start
	startNone   bool
	atMostOnce  bool
	onDemand    bool
	onError     func(*QueueMessage, error)
}

func queueConfigDefault() queueConfig {
	return queueConfig{
		memberConfig: memberConfig{session: 30 * time.Second, rebalance: time.Minute},
		concurrency:  1, handleMax: time.Hour, start: StartEarliest(),
	}
}

// QueueTopics sets the topics to consume. If a topic does not exist yet, the worker picks it up
// when it is created.
func QueueTopics(topics ...string) QueueOption {
	return func(c *queueConfig) { c.topics = append(c.topics, topics...) }
}

// QueueAutoCreate creates the missing topics in [QueueTopics], if the broker has topics.auto-create=true. By
// default, the worker waits for them.
func QueueAutoCreate() QueueOption {
	return func(c *queueConfig) { c.autoCreate = true }
}

// QueuePattern consumes every current and future topic whose entire name matches a regular
// expression.
//
// The pattern skips the dead-letter topic of each topic that it matches. To consume one anyway, name it
// in [QueueTopics].
func QueuePattern(pattern string) QueueOption {
	return func(c *queueConfig) { c.pattern = pattern }
}

// QueueInstance enables static membership. A process that joins with the same name within the
// session timeout replaces the previous one.
func QueueInstance(name string) QueueOption { return func(c *queueConfig) { c.instance = name } }

// QueueClientName sets the name shown for this worker in group descriptions. The default is the
// [ClientName].
func QueueClientName(name string) QueueOption {
	return func(c *queueConfig) { c.clientName = name }
}

// QueueSessionTimeout sets how long the broker waits for a heartbeat before it removes the worker
// from the group. The default is 30 seconds.
func QueueSessionTimeout(d time.Duration) QueueOption {
	return func(c *queueConfig) { c.session = d }
}

// QueueConcurrency sets how many handlers [QueueConsumer.Handle] runs at a time. The default is 1.
func QueueConcurrency(n int) QueueOption { return func(c *queueConfig) { c.concurrency = n } }

// QueuePrefetch sets how many jobs each broker leases to this worker at a time, including running
// ones. By default, the worker leases [QueueConcurrency] jobs plus enough work for a round trip
// and 100 ms, so that jobs do not sit in its buffer while other workers are idle. If n is at most
// the concurrency, a worker with slow jobs also returns those that it can't start soon.
//
// If the process crashes, every leased job uses up an attempt, even if it had not started. For that
// reason, a job on its final attempt never waits in the buffer behind other jobs.
func QueuePrefetch(n int) QueueOption { return func(c *queueConfig) { c.prefetch = n } }

// QueueOnDemand disables prefetching and overrides [QueuePrefetch]. Jobs are leased only for Poll
// and PollBatch calls that are waiting, which costs a round trip per call. It is intended for
// gateways whose workers may never poll again.
func QueueOnDemand() QueueOption { return func(c *queueConfig) { c.onDemand = true } }

// QueueAckTimeout sets the lease duration: how long the broker waits to hear about a job before it
// redelivers it. The worker renews the leases of running jobs automatically. The default is the
// topic's queue.ack.timeout.ms.
func QueueAckTimeout(d time.Duration) QueueOption {
	return func(c *queueConfig) { c.ackTimeout = d }
}

// QueueHandleTimeout limits how long one job may run, so that a hung handler cannot hold it
// forever. After this time, the lease is no longer renewed. When the lease expires, the handler's
// context is canceled and the job is redelivered. The default is 1 hour.
func QueueHandleTimeout(d time.Duration) QueueOption {
	return func(c *queueConfig) { c.handleMax = d }
}

// QueueStart sets where the group starts in a partition that it has never consumed. The default is
// [StartEarliest]. [StartLatest] applies only to partitions that exist when the worker is created;
// later topics and partitions are read from the beginning.
func QueueStart(at Start) QueueOption {
	return func(c *queueConfig) { c.start, c.startNone = at, false }
}

// QueueStartNone ends the worker with [ErrNoOffset] if it gets a partition that the group has never consumed.
func QueueStartNone() QueueOption { return func(c *queueConfig) { c.startNone = true } }

// QueueAtMostOnce acks each job before handing it to the application. If the worker crashes, the
// job is lost instead of redelivered. By default, delivery is at least once.
func QueueAtMostOnce() QueueOption { return func(c *queueConfig) { c.atMostOnce = true } }

// QueueOnError sets a callback for background errors. Calls never overlap. The callback receives
// the job when its lease was lost ([ErrLeaseLost]), when its outcome may not have reached the
// broker, when Nack or Extend was given an invalid duration ([ErrInvalidTimeout]), and when it
// failed permanently without a dead-letter topic ([ErrNoDeadLetterTopic]). For a [PartitionError]
// that Handle encounters, the job is nil.
func QueueOnError(f func(*QueueMessage, error)) QueueOption {
	return func(c *queueConfig) { c.onError = f }
}

// validate reports all invalid options at once.
func (c *queueConfig) validate(group string) error {
	faults := append(c.memberConfig.faults(group, "Queue"),
		checkRange("QueueConcurrency", c.concurrency, 1, 100_000),
		checkRange("QueuePrefetch", c.prefetch, 0, 100_000),
		invalidIf(c.ackTimeout != 0 && (c.ackTimeout < leaseTimeoutMin || c.ackTimeout > leaseTimeoutMax),
			"QueueAckTimeout is %v; it must be between 100ms and 24h, or 0 for the configured default", c.ackTimeout),
		invalidIf(c.onDemand && c.atMostOnce, "QueueOnDemand and QueueAtMostOnce cannot be combined"),
		checkMin("QueueHandleTimeout", c.handleMax, time.Second),
		c.start.validate())
	return errors.Join(faults...)
}
