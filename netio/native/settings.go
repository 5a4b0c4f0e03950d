package native

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Settings is the configuration of a reactor's native sessions. Durations are in nanoseconds.
type Settings struct {
	NodeID core.NodeID

	HandshakeTimeout int64 // for HELLO, and for a stalled partial frame
	Keepalive        int64 // idle time after which the broker sends a PING
	IdleTimeout      int64 // idle time after which the connection is closed
	RequestTimeout   int64 // for requests that specify no timeout

	WindowBytes    int64 // the largest window of one connection
	WindowRequests int
	// WindowBudgetBytes bounds the sum of the windows that one reactor has granted.
	WindowBudgetBytes int64

	// SendBufferMax and SlowReaderTimeout copy the reactor's limits, for error messages.
	SendBufferMax     int
	SlowReaderTimeout int64

	// FailureTiming has the failure timeout for METADATA responses. It is zero on a standalone broker.
	FailureTiming core.FailureTiming

	// AutoCreate lets METADATA requests create missing topics.
	AutoCreate bool

	BatchBytesMax   int
	BatchRecordsMax int
	FetchBytesMax   int
	FetchRecordsMax int
	FetchWaitMax    int64
}

// requestTimeoutDefault applies to requests that specify no timeout.
const requestTimeoutDefault = 30 * time.Second

// keepalivesPerIdle is how many keepalive intervals a connection may be idle.
const keepalivesPerIdle = 3

// NewSettings extracts the native sessions' settings from the configuration. The window budget is
// per reactor.
func NewSettings(c *core.Config, windowBudgetBytes int64) Settings {
	var timing core.FailureTiming
	if c.Cluster.Enabled() {
		timing = c.Cluster.FailureTiming()
	}
	return Settings{
		NodeID:           c.Broker.NodeID,
		HandshakeTimeout: int64(c.Network.HandshakeTimeout),
		// Cap the keepalive interval. The HELLO response promises that a connection may be idle for
		// three intervals, and a PING that arrives after the idle timeout is useless.
		Keepalive:         int64(min(c.Network.Keepalive, c.Network.IdleTimeout/keepalivesPerIdle)),
		IdleTimeout:       int64(c.Network.IdleTimeout),
		RequestTimeout:    int64(requestTimeoutDefault),
		WindowBytes:       int64(c.Network.WindowBytes),
		WindowRequests:    c.Network.WindowRequests,
		WindowBudgetBytes: windowBudgetBytes,
		SendBufferMax:     int(c.Network.SendBufferMax),
		SlowReaderTimeout: int64(c.Network.SlowReaderTimeout),
		FailureTiming:     timing,
		AutoCreate:        c.Topics.AutoCreate,
		BatchBytesMax:     int(c.Producer.MaxBatchBytes),
		BatchRecordsMax:   c.Producer.MaxBatchSize,
		FetchBytesMax:     int(c.Consumer.MaxFetchBytes),
		FetchRecordsMax:   c.Consumer.MaxFetchMessages,
		FetchWaitMax:      int64(c.Consumer.MaxFetchWait),
	}
}
