package pulsemq

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/pulsemq/pulsemq/clients/go/internal/cluster"
)

// ConnectionEventKind identifies what happened to a connection.
type ConnectionEventKind uint8

// These are the kinds of [ConnectionEvent].
const (
	ConnectionMade  ConnectionEventKind = iota // a connection was established
	ConnectionEnded                            // a connection was closed or lost
	// ConnectionFailed means that a connection attempt failed. The client keeps trying for as long
	// as it needs the broker.
	ConnectionFailed
)

// String returns "made", "ended" or "failed".
func (k ConnectionEventKind) String() string {
	switch k {
	case ConnectionMade:
		return "made"
	case ConnectionEnded:
		return "ended"
	case ConnectionFailed:
		return "failed"
	}
	return fmt.Sprintf("ConnectionEventKind(%d)", uint8(k))
}

// ConnectionEvent is passed to the callback of [ClientOnConnection].
type ConnectionEvent struct {
	Kind    ConnectionEventKind
	Address string // the host:port that was dialed
	NodeID  uint32 // the broker's ID, or 0 if unknown
	// Err is the reason that the connection ended or failed. It is [ErrClosed] if the client closed
	// the connection.
	Err error
}

// ClientOnConnection calls f when a connection is established or ends, and when a connection
// attempt fails. Use it for metrics, health checks or progress messages. The client has up to two
// connections per broker: one for producers and one for consumers. [ClientHeartbeatConnection] adds a third.
//
// Calls to f run in order and never overlap, and f must not call Close. Every [ConnectionMade] gets
// a matching [ConnectionEnded] before [Client.Close] returns, unless f blocks. The client waits for
// a call for one second. It then continues and queues up to 1,024 events, and logs any that it drops.
func ClientOnConnection(f func(ConnectionEvent)) ClientOption {
	return func(c *clientConfig) { c.onConnection = f }
}

// connectionEventsMax is how many events can wait for a blocked ClientOnConnection callback.
const connectionEventsMax = 1024

// hook adapts onConnection to the cluster package's event type.
func (c *clientConfig) hook() func(cluster.Event) {
	if c.onConnection == nil {
		return c.watchOutages()
	}
	kinds := map[cluster.EventKind]ConnectionEventKind{
		cluster.ConnectionMade: ConnectionMade, cluster.ConnectionEnded: ConnectionEnded,
		cluster.ConnectionFailed: ConnectionFailed,
	}
	var calls callbacks
	var pending atomic.Int64
	return func(e cluster.Event) { // the cluster reports one event at a time
		if pending.Load() > connectionEventsMax {
			c.warn("pulsemq: dropping a connection event, because the ClientOnConnection callback is blocked",
				"address", e.Address)
			return
		}
		blocked := pending.Add(1) > 1
		done := calls.add(func() {
			defer pending.Add(-1)
			defer c.logPanic("the ClientOnConnection callback")
			c.onConnection(ConnectionEvent{Kind: kinds[e.Kind], Address: e.Address, NodeID: e.Node,
				Err: e.Err})
		})
		if !blocked {
			select {
			case <-done:
			case <-time.After(callbackPatience):
			}
		}
	}
}
