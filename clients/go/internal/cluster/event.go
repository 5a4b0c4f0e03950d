package cluster

import "github.com/pulsemq/pulsemq/clients/go/internal/conn"

// EventKind is the type of a connection event.
type EventKind uint8

// The kinds of events.
const (
	ConnectionMade   EventKind = iota
	ConnectionEnded            // Err says why
	ConnectionFailed           // Err says why; retried when the broker is next needed
)

// Event describes a change in a connection's state.
type Event struct {
	Kind    EventKind
	Address string
	Node    uint32 // 0 when it is not known
	Err     error
}

// report calls the application's hook, with one event at a time.
func (c *Cluster) report(e Event) {
	if c.hook == nil {
		return
	}
	c.reportMu.Lock()
	defer c.reportMu.Unlock()
	c.hook(e)
}

// reportConnection reports a new connection to the hook, and later reports its end.
func (c *Cluster) reportConnection(live *conn.Conn) {
	if c.hook == nil {
		return
	}
	e := Event{Kind: ConnectionMade, Address: live.Address, Node: live.Hello.NodeID}
	c.report(e)
	c.ends.Go(func() {
		<-live.Closed()
		e.Kind, e.Err = ConnectionEnded, live.Err()
		c.report(e)
	})
}
