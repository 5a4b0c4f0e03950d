package shard

import "github.com/pulsemq/pulsemq/core"

// Bounds of a machine's queues. Payload memory is bounded by Options.MemoryBytes.
const (
	// heldPerPartitionMax bounds the produces of one partition that wait behind one
	// whose compressed records are being checked.
	heldPerPartitionMax = 4096

	// fetchesPerConnectionMax bounds the unanswered fetches of one connection.
	fetchesPerConnectionMax = 4096

	// deliveriesPerSubscriptionMax bounds the pushes of one subscription on a shard
	// that are being read or have not left for the socket: read-ahead.
	deliveriesPerSubscriptionMax = 4

	// trimsPerPartitionMax bounds the trims that wait for their log start to be durable.
	trimsPerPartitionMax = 64

	// lookupsMax bounds the look-ups by time that wait for the disk or a worker.
	lookupsMax = 1024

	// changesMax bounds the metadata changes in flight.
	changesMax = 64

	// producerRequestsMax bounds the INIT_PRODUCERs that wait for a block of ids.
	producerRequestsMax = 4096

	// ordersPerTurnMax bounds the partitions that shards are told of in one turn of a change.
	ordersPerTurnMax = 256

	// deliverBytesShared bounds one push while other partitions of the subscription
	// have unread data too; alone a push may fill a chunk.
	deliverBytesShared = core.AnswerChunkBytesMax / 4
)
