package shard

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Errors with fixed text are allocated once, because an overloaded shard must not allocate for each
// request that it rejects. They are never modified.
var (
	errOverloadedRead       = port.Overloaded("the broker is out of memory for responses")
	errOverloadedConnection = port.Overloaded("the connection has too many fetches in flight")
	errOverloadedTrim       = port.Overloaded("too many trim requests are waiting for this partition")
	errOverloadedLookup     = port.Overloaded("too many offset lookups by time are waiting")
	errOverloadedDelay      = port.Overloaded("too many batches for this partition are waiting for memory")
	errOverloadedCheck      = port.Overloaded("too many compressed batches for this partition are waiting to be validated")

	errTimedOut = &proto.Error{Code: proto.CodeTimedOut,
		Text: "timed out before the batch reached the topic's durability level; it may still be stored"}

	errBrokerProducer = &proto.Error{Code: proto.CodeUnknownProducer,
		Text: "this producer ID is reserved for the broker: request one with INIT_PRODUCER"}
)
