package pulsemq

import (
	"errors"
	"time"
)

// A ConsumerOption configures [Client.NewConsumer].
type ConsumerOption func(*consumerConfig)

// ConsumerModeKind selects whether a consumer pulls messages or the broker pushes them.
type ConsumerModeKind uint8

const (
	// ConsumerPull fetches each partition's backlog, and waits for new messages on all partitions at
	// once. Idle partitions cost nothing, and a busy one can't fill the buffer. This is the default.
	ConsumerPull ConsumerModeKind = iota

	// ConsumerPush subscribes once per broker, and the broker sends messages while the consumer has
	// buffer space. It also pushes backlogs, so one busy partition can fill the whole buffer.
	ConsumerPush
)

// ConsumerResetPolicy determines what a consumer does when its offset is out of range.
type ConsumerResetPolicy uint8

const (
	ConsumerResetError    ConsumerResetPolicy = iota // stop the partition (the default)
	ConsumerResetEarliest                            // continue at the oldest retained message
	ConsumerResetLatest                              // continue after the newest message
	// Report the error and resume at a timestamp. See ConsumerResetAt.
	consumerResetAt
)

// consumerConfig holds the consumer options. Every field has a value, and no value means
// "unlimited".
type consumerConfig struct {
	mode             ConsumerModeKind
	fetchBytes       int
	fetchBytesMin    int
	fetchRecords     int
	fetchWait        time.Duration
	fetchConcurrency int
	bufferBytes      int
	pollRecords      int
	pollRecordsSet   bool
	recordBytesMax   int
	reset            ConsumerResetPolicy
	resetAt          time.Time
	skipCorrupt      bool
	stopAtEnd        bool
	stopAtStable     bool // the end is the stable offset
	reuse            bool
	rack             string
	retryMin         time.Duration
	retryMax         time.Duration
}

func consumerConfigDefault() consumerConfig {
	return consumerConfig{
		mode:             ConsumerPull,
		fetchBytes:       1 << 20,
		fetchBytesMin:    1,
		fetchRecords:     1 << 20,
		fetchWait:        500 * time.Millisecond,
		fetchConcurrency: 64,
		bufferBytes:      32 << 20,
		pollRecords:      8192,
		recordBytesMax:   128 << 20,
		reset:            ConsumerResetError,
		retryMin:         20 * time.Millisecond,
		retryMax:         time.Second,
	}
}

// ConsumerMode selects [ConsumerPull] (the default) or [ConsumerPush].
func ConsumerMode(mode ConsumerModeKind) ConsumerOption {
	return func(c *consumerConfig) { c.mode = mode }
}

// ConsumerFetchBytes limits the bytes requested in one fetch. A batch that exceeds the limit is
// still delivered. A partition prefetches nothing more while it has this much. The default is 1 MiB.
func ConsumerFetchBytes(n int) ConsumerOption {
	return func(c *consumerConfig) { c.fetchBytes = n }
}

// ConsumerFetchBytesMin makes the broker delay a fetch response until n bytes are available. The
// default is 1. With a larger value, the consumer long-polls each partition, which is slow on wide topics.
func ConsumerFetchBytesMin(n int) ConsumerOption {
	return func(c *consumerConfig) { c.fetchBytesMin = n }
}

// ConsumerFetchRecords limits the messages requested in one fetch, and those that one Poll combines.
// A larger batch is still delivered whole. For a strict limit, use [ConsumerPollRecords]. The default is 1,048,576.
func ConsumerFetchRecords(n int) ConsumerOption {
	return func(c *consumerConfig) { c.fetchRecords = n }
}

// ConsumerFetchWait sets how long the broker waits for messages before it returns an empty fetch
// response. It applies with [ConsumerFetchBytesMin]. The default is 500 ms.
func ConsumerFetchWait(d time.Duration) ConsumerOption {
	return func(c *consumerConfig) { c.fetchWait = d }
}

// ConsumerFetchConcurrency sets how many partitions are fetched at once in pull mode. Additional
// partitions with a backlog take turns. The default is 64.
func ConsumerFetchConcurrency(n int) ConsumerOption {
	return func(c *consumerConfig) { c.fetchConcurrency = n }
}

// ConsumerBufferBytes limits prefetched data, measured before decompression. A batch that is larger
// than the whole buffer is still delivered, by itself. Messages that were already on their way can
// exceed the limit by half. The default is 32 MiB.
func ConsumerBufferBytes(n int) ConsumerOption {
	return func(c *consumerConfig) { c.bufferBytes = n }
}

// ConsumerPollRecords limits the messages returned by one Poll. The default is 8,192.
func ConsumerPollRecords(n int) ConsumerOption {
	return func(c *consumerConfig) { c.pollRecords, c.pollRecordsSet = n, true }
}

// ConsumerRecordBytesMax limits the decompressed size of one batch. The default is 128 MiB.
func ConsumerRecordBytesMax(n int) ConsumerOption {
	return func(c *consumerConfig) { c.recordBytesMax = n }
}

// ConsumerReset sets what happens when the requested offset is out of range. With every policy,
// Poll also returns a [PartitionError]. The default is [ConsumerResetError].
func ConsumerReset(policy ConsumerResetPolicy) ConsumerOption {
	return func(c *consumerConfig) { c.reset = policy }
}

// ConsumerResetAt is like [ConsumerReset], but continues at the first message whose timestamp is at
// or after t. If there is no such message, it continues at the end of the partition.
func ConsumerResetAt(t time.Time) ConsumerOption {
	return func(c *consumerConfig) { c.reset, c.resetAt = consumerResetAt, t }
}

// ConsumerSkipCorrupt skips messages that are corrupt on the broker's disk and reports them with a
// [PartitionError]. By default, the partition stops at the first corrupt message.
func ConsumerSkipCorrupt(skip bool) ConsumerOption {
	return func(c *consumerConfig) { c.skipCorrupt = skip }
}

// ConsumerStopAtEnd makes Poll return [ErrEndOfLog], and ends Records, after every message that was acknowledged
// or committed before its partition was assigned. If an open transaction blocks some of them, the consumer waits
// for it to end. A partition that an error stops counts as ended, and is not tried again.
func ConsumerStopAtEnd() ConsumerOption {
	return func(c *consumerConfig) { c.stopAtEnd, c.stopAtStable = true, false }
}

// ConsumerStopAtStableOffset is like [ConsumerStopAtEnd], but stops at the first message of an open transaction
// instead of waiting. It can miss acknowledged and committed messages, so don't use it to load state.
func ConsumerStopAtStableOffset() ConsumerOption {
	return func(c *consumerConfig) { c.stopAtEnd, c.stopAtStable = true, true }
}

// ConsumerReuse reuses the memory of returned records, which eliminates most garbage collection
// work. Records, including their keys, values and headers, are then valid only until the next Poll
// or the next iteration of Records. Use [Record.Clone] to keep one.
//
// Only one goroutine may poll. The consumer retains up to [ConsumerBufferBytes] of additional
// memory.
func ConsumerReuse() ConsumerOption { return func(c *consumerConfig) { c.reuse = true } }

// ConsumerRetry sets the backoff before a failed partition is fetched again. The delay doubles from
// min to max, with 50% jitter. The defaults are 20 ms and 1 second.
func ConsumerRetry(min, max time.Duration) ConsumerOption {
	return func(c *consumerConfig) { c.retryMin, c.retryMax = min, max }
}

// validate reports all invalid options at once.
func (c *consumerConfig) validate() error {
	resetErr := StartTime(c.resetAt).validate()
	return errors.Join(
		checkRange("ConsumerMode", int(c.mode), int(ConsumerPull), int(ConsumerPush)),
		checkRange("ConsumerReset", int(c.reset), int(ConsumerResetError), int(consumerResetAt)),
		invalidIf(c.reset == consumerResetAt && resetErr != nil, "ConsumerResetAt: %w", resetErr),
		checkRange("ConsumerFetchBytes", c.fetchBytes, 1, 1<<30),
		checkRange("ConsumerFetchBytesMin", c.fetchBytesMin, 0, 1<<30),
		checkRange("ConsumerFetchRecords", c.fetchRecords, 1, 1<<30),
		checkRange("ConsumerFetchConcurrency", c.fetchConcurrency, 1, 1<<16),
		checkRange("ConsumerBufferBytes", c.bufferBytes, 1, 1<<40),
		checkRange("ConsumerPollRecords", c.pollRecords, 1, 1<<30),
		checkRange("ConsumerRecordBytesMax", c.recordBytesMax, 1, 1<<31-1),
		invalidIf(c.fetchWait < 0 || c.fetchWait > time.Hour, "ConsumerFetchWait is %v; it must be between 0 and 1h", c.fetchWait),
		checkBackoff("ConsumerRetry", c.retryMin, c.retryMax))
}
