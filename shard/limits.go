package shard

import "github.com/pulsemq/pulsemq/core"

// Bounds of a machine's queues. Payload memory is bounded by Options.MemoryBytes.
const (
	// heldPerPartitionMax limits a partition's produces that are queued while an earlier one's
	// compressed records are being checked.
	heldPerPartitionMax = 4096

	// fetchesPerConnectionMax limits a connection's pending fetches.
	fetchesPerConnectionMax = 4096

	// deliveriesPerSubscriptionMax limits read-ahead: a subscription's pushes on one shard that are
	// being read or have not reached the socket.
	deliveriesPerSubscriptionMax = 4

	// trimsPerPartitionMax limits the trims that wait for their new log start to be durable.
	trimsPerPartitionMax = 64

	// lookupsMax bounds the lookups by time that wait for the disk or a worker.
	lookupsMax = 1024

	// deliverBytesShared limits one push while other partitions of the subscription also have
	// unread data. Otherwise a push may fill a whole chunk.
	deliverBytesShared = core.AnswerChunkBytesMax / 4
)
