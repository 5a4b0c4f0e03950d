package pulsemq

import (
	"errors"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/proto"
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
	var faults []error
	between := func(option string, n, low, high int) {
		if n < low || n > high {
			faults = append(faults, fmt.Errorf("%s is %d; it must be between %d and %d", option, n, low, high))
		}
	}
	between("ProducerBatchBytes", c.batchBytes, 1, 1<<30)
	between("ProducerBatchRecords", c.batchRecords, 1, 1<<24)
	between("ProducerInFlight", c.inFlight, 1, producerInFlightMax)
	between("ProducerBufferBytes", c.bufferBytes, 1, 1<<40)
	between("ProducerBufferMessages", c.bufferMessages, 1, 1<<31)
	if c.linger < 0 {
		faults = append(faults, fmt.Errorf("ProducerLinger is %v; it cannot be negative", c.linger))
	}
	if c.deliveryTimeout < time.Millisecond {
		faults = append(faults, fmt.Errorf("ProducerDeliveryTimeout is %v; it must be at least 1ms",
			c.deliveryTimeout))
	}
	if c.linger >= c.deliveryTimeout {
		faults = append(faults,
			fmt.Errorf("ProducerLinger is %v; it must be less than the delivery timeout (%v)",
				c.linger, c.deliveryTimeout))
	}
	if c.retryMin < time.Millisecond || c.retryMax < c.retryMin {
		faults = append(faults,
			fmt.Errorf("ProducerRetry is (%v, %v); min must be at least 1ms, and max must not be less than min", c.retryMin,
				c.retryMax))
	}
	if !proto.Codec(c.compression).Valid() {
		faults = append(faults,
			ErrUnsupportedCompression.Errorf("ProducerCompression is %d; it must be none, gzip, snappy, lz4 or zstd",
				uint8(c.compression)))
	}
	return errors.Join(faults...)
}
