package shard

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Bounds of a machine's queues. Payload memory is bounded by Options.MemoryBytes.
const (
	// parkedPerPartitionMax limits a partition's produces that are queued while an earlier one's
	// compressed records are being checked.
	parkedPerPartitionMax = 4096

	// trimsPerPartitionMax limits the trims that wait for their new log start to be durable.
	trimsPerPartitionMax = 64
)

// Errors with fixed text are allocated once, because an overloaded shard must not allocate for each
// request that it rejects. They are never modified.
var (
	errOverloadedTrim  = port.Overloaded("too many trim requests are waiting for this partition")
	errOverloadedDelay = port.Overloaded("too many batches for this partition are waiting for memory")
	errOverloadedCheck = port.Overloaded("too many compressed batches for this partition are waiting to be validated")

	errTimedOut = &proto.Error{Code: proto.CodeTimedOut,
		Text: "timed out before the batch reached the topic's durability level; it may still be stored"}

	errBrokerProducer = &proto.Error{Code: proto.CodeUnknownProducer,
		Text: "this producer ID is reserved for the broker: request one with INIT_PRODUCER"}
)
