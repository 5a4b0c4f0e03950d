package read

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Bounds of the read path's queues. Payload memory is bounded by Options.MemoryBytes.
const (
	// fetchesPerConnectionMax limits a connection's pending fetches.
	fetchesPerConnectionMax = 4096

	// deliveriesPerSubscriptionMax limits read-ahead: a subscription's pushes on one shard that are
	// being read or have not reached the socket.
	deliveriesPerSubscriptionMax = 4

	// lookupsMax bounds the lookups by time that wait for the disk or a worker.
	lookupsMax = 1024

	// deliverBytesShared limits one push while other partitions of the subscription also have
	// unread data. Otherwise a push may fill a whole chunk.
	deliverBytesShared = core.ResponseChunkBytesMax / 4
)

// These errors are allocated once, because an overloaded shard must not allocate for each request.
var (
	errOverloadedRead       = port.Overloaded("the broker is out of memory for responses")
	errOverloadedConnection = port.Overloaded("the connection has too many fetches in flight")
	errOverloadedLookup     = port.Overloaded("too many offset lookups by time are waiting")
)
