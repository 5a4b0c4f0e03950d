package pulsemq

import (
	"errors"
	"time"
)

// A ProducerOption configures [Client.NewProducer].
type ProducerOption func(*producerConfig)

// producerInFlightMax is the number of batches that a broker remembers per producer and partition.
// With more in flight, a retry could create duplicates.
const producerInFlightMax = 5

// producerConfig holds the producer options. Every field has a value, and no value means
// "unlimited".
type producerConfig struct {
	lingerSet       bool
	linger          time.Duration
	batchBytes      int
	batchRecords    int
	compression     Compression
	idempotent      bool
	inFlight        int
	bufferBytes     int
	bufferMessages  int
	bufferBlock     bool
	queueFullBlock  bool
	deliveryTimeout time.Duration
	retryMin        time.Duration
	retryMax        time.Duration
	partitioner     Partitioner
}

func producerConfigDefault() producerConfig {
	return producerConfig{
		linger:          time.Millisecond,
		batchBytes:      256 << 10,
		batchRecords:    8192,
		compression:     CompressionNone,
		idempotent:      true,
		inFlight:        producerInFlightMax,
		bufferBytes:     64 << 20,
		bufferMessages:  1 << 20,
		bufferBlock:     true,
		queueFullBlock:  true,
		deliveryTimeout: 30 * time.Second,
		retryMin:        20 * time.Millisecond,
		retryMax:        time.Second,
	}
}

// ProducerLinger sets how long a batch may wait for more messages. A batch waits only while its own
// partition, or at least four others, have requests in flight, so a lone message is sent immediately.
// The default is 1 ms, and grows to 25 ms while thousands of messages are pending on many partitions.
// 0 disables lingering.
func ProducerLinger(d time.Duration) ProducerOption {
	return func(c *producerConfig) { c.linger, c.lingerSet = d, true }
}

// ProducerBatchBytes sets the maximum batch size before compression. A larger message is sent in
// its own batch, up to the broker's limit. The default is 256 KiB.
func ProducerBatchBytes(n int) ProducerOption {
	return func(c *producerConfig) { c.batchBytes = n }
}

// ProducerBatchRecords sets the maximum number of messages in a batch. The default is 8,192.
func ProducerBatchRecords(n int) ProducerOption {
	return func(c *producerConfig) { c.batchRecords = n }
}

// ProducerCompression sets the codec for batches. The default is [CompressionNone].
func ProducerCompression(codec Compression) ProducerOption {
	return func(c *producerConfig) { c.compression = codec }
}

// ProducerIdempotence adds sequence numbers so that retries neither duplicate nor reorder messages.
// It is on by default. Without it, a retry can store a message twice, and can reorder messages if
// more than one batch is in flight.
func ProducerIdempotence(on bool) ProducerOption {
	return func(c *producerConfig) { c.idempotent = on }
}

// ProducerInFlight sets the number of unacknowledged batches per partition, from 1 to 5. The broker
// may impose a lower limit. The default is 5.
func ProducerInFlight(n int) ProducerOption { return func(c *producerConfig) { c.inFlight = n } }

// ProducerBufferBytes limits the total size of the messages that are waiting for a result. The
// default is 64 MiB.
func ProducerBufferBytes(n int) ProducerOption {
	return func(c *producerConfig) { c.bufferBytes = n }
}

// ProducerBufferMessages limits the number of messages that are waiting for a result. The default
// is 1,048,576.
func ProducerBufferMessages(n int) ProducerOption {
	return func(c *producerConfig) { c.bufferMessages = n }
}

// ProducerBufferBlock sets what Send and SendAsync do when the buffer is full. If block is true
// (the default), they wait until there is space or their context is done. Otherwise they return
// [ErrBufferFull] immediately.
func ProducerBufferBlock(block bool) ProducerOption {
	return func(c *producerConfig) { c.bufferBlock = block }
}

// ProducerQueueFullBlock sets what happens to a message for a queue that has reached its size limit.
// If block is true (the default), the producer retries until the delivery timeout. Otherwise the
// message fails with [ErrStorageFull] immediately.
func ProducerQueueFullBlock(block bool) ProducerOption {
	return func(c *producerConfig) { c.queueFullBlock = block }
}

// ProducerDeliveryTimeout limits the time from when a message is buffered until its result,
// including all retries. The messages in a batch share a deadline, so a message can fail early by
// up to 1/16 of the timeout. The default is 30 seconds.
func ProducerDeliveryTimeout(d time.Duration) ProducerOption {
	return func(c *producerConfig) { c.deliveryTimeout = d }
}

// ProducerRetry sets the backoff before a batch is resent. The delay doubles from min to max, with
// 50% jitter, unless the broker asks for a longer one. The defaults are 20 ms and 1 second.
func ProducerRetry(min, max time.Duration) ProducerOption {
	return func(c *producerConfig) { c.retryMin, c.retryMax = min, max }
}

// ProducerPartitioner sets the partitioner for messages that do not specify a partition. The
// default is [PartitionByKey].
func ProducerPartitioner(p Partitioner) ProducerOption {
	return func(c *producerConfig) { c.partitioner = p }
}

// validate reports all invalid options at once.
func (c *producerConfig) validate() error {
	var codecErr error
	if !c.compression.Valid() {
		codecErr = ErrUnsupportedCompression.Errorf("ProducerCompression is %d; it must be none, gzip, snappy, lz4 or zstd",
			uint8(c.compression))
	}
	return errors.Join(
		checkRange("ProducerBatchBytes", c.batchBytes, 1, 1<<30),
		checkRange("ProducerBatchRecords", c.batchRecords, 1, 1<<24),
		checkRange("ProducerInFlight", c.inFlight, 1, producerInFlightMax),
		checkRange("ProducerBufferBytes", c.bufferBytes, 1, 1<<40),
		checkRange("ProducerBufferMessages", c.bufferMessages, 1, 1<<31),
		invalidIf(c.linger < 0, "ProducerLinger is %v; it cannot be negative", c.linger),
		checkMin("ProducerDeliveryTimeout", c.deliveryTimeout, time.Millisecond),
		invalidIf(c.linger >= c.deliveryTimeout,
			"ProducerLinger is %v; it must be less than the delivery timeout (%v)", c.linger, c.deliveryTimeout),
		checkBackoff("ProducerRetry", c.retryMin, c.retryMax),
		codecErr)
}
