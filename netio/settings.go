package netio

import "github.com/pulsemq/pulsemq/core"

// Settings is what a reactor needs of the configuration, whatever its sessions speak.
type Settings struct {
	NodeID core.NodeID

	SendBufferMax     int   // bytes waiting for one connection to take them
	SlowReaderTimeout int64 // nanoseconds

	BatchRecordsMax int
	// BatchBytesMax caps the max.message.bytes of every topic. 0 is core.BatchBytesMax.
	BatchBytesMax int

	// StrangersMax bounds the connections that wait for their login.
	StrangersMax int
}

// NewSettings takes a reactor's part out of a configuration.
func NewSettings(c *core.Config) Settings {
	return Settings{
		NodeID:            c.Broker.NodeID,
		SendBufferMax:     int(c.Network.SendBufferMax),
		SlowReaderTimeout: int64(c.Network.SlowReaderTimeout),
		BatchRecordsMax:   c.Producer.MaxBatchSize,
		BatchBytesMax:     int(c.LargestBatch()),
		StrangersMax: min(strangersMax,
			max(strangersMin, strangerShare(c)/max(1, c.Broker.Reactors))),
	}
}
