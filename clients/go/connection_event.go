package pulsemq

import (
	"fmt"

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
// connections per broker: one for producers and one for consumers.
//
// Calls to f never overlap, and they block the client, so f must return quickly and must not call
// Close. Every [ConnectionMade] gets a matching [ConnectionEnded] before [Client.Close] returns.
func ClientOnConnection(f func(ConnectionEvent)) ClientOption {
	return func(c *clientConfig) { c.onConnection = f }
}

// hook adapts onConnection to the cluster package's event type.
func (c *clientConfig) hook() func(cluster.Event) {
	if c.onConnection == nil {
		return nil
	}
	kinds := map[cluster.EventKind]ConnectionEventKind{
		cluster.ConnectionMade: ConnectionMade, cluster.ConnectionEnded: ConnectionEnded,
		cluster.ConnectionFailed: ConnectionFailed,
	}
	return func(e cluster.Event) {
		defer c.logPanic("the ClientOnConnection callback")
		c.onConnection(ConnectionEvent{Kind: kinds[e.Kind], Address: e.Address, NodeID: e.Node,
			Err: e.Err})
	}
}
