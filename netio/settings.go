package netio

import "github.com/pulsemq/pulsemq/core"

// Settings is the protocol-independent configuration of a reactor.
type Settings struct {
	NodeID core.NodeID

	SendBufferMax     int   // limit on a connection's pending output, in bytes
	SlowReaderTimeout int64 // nanoseconds

	BatchRecordsMax int
	// BatchBytesMax caps the max.message.bytes of every topic. 0 is core.BatchBytesMax.
	BatchBytesMax int
	// PartialBytesKept is the memory that a shard's slow batches may keep when other batches find the
	// arena full (see Reactor.preempt).
	PartialBytesKept int

	// UnauthenticatedMax bounds the connections that have not authenticated yet.
	UnauthenticatedMax int
	// OverflowMax bounds the unauthenticated connections that were accepted above
	// network.max-connections.
	OverflowMax int

	// ConnectionBytes is what each connection takes from the memory pool.
	ConnectionBytes int
}

// NewSettings extracts a reactor's settings from the configuration.
func NewSettings(c *core.Config) Settings {
	plan := core.PlanMemory(c)
	return Settings{
		NodeID:            c.Broker.NodeID,
		SendBufferMax:     int(c.Network.SendBufferMax),
		SlowReaderTimeout: int64(c.Network.SlowReaderTimeout),
		BatchRecordsMax:   c.Producer.MaxBatchSize,
		BatchBytesMax:     int(c.LargestBatch()),
		PartialBytesKept:  int(plan.Ingest / 4),
		UnauthenticatedMax: min(unauthenticatedMax,
			max(unauthenticatedMin, unauthenticatedLimit(c)/max(1, c.Broker.Reactors))),
		OverflowMax:     overflowPerReactor(c),
		ConnectionBytes: plan.ConnectionBytes,
	}
}
