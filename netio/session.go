package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Session is the protocol state machine of one connection. All calls come from its reactor's
// thread. It sends output and shard requests through the Conn that it was created with.
type Session interface {
	// Receive handles incoming bytes. b need not align with frames, and is valid only during the
	// call.
	Receive(b []byte)

	// HandleResponse handles a shard's response. The session must release its batches with
	// Conn.SendRecords or Reactor.Return.
	HandleResponse(shard core.ShardID, a *mail.Response)

	// Tick lets the session check the time (Reactor.Uptime), the shutdown phase (Reactor.Phase),
	// and whether its client is reading (Conn.Slow). It is called about ten times a second, and
	// when either of the last two or Reactor.AnnouncedLeaders changes.
	Tick()

	// Resume signals that blocked work can resume: the socket has accepted all output, or the turn
	// requested by Conn.AwaitTurn has come.
	Resume()

	// Busy reports whether a request is in flight. Shutdown waits for busy sessions.
	Busy() bool

	// OnClose is called once, when the connection is gone. The session must release its resources.
	// It need not notify the shards, because the Conn does.
	OnClose()
}

// SessionFactory creates one protocol's sessions on one reactor, and holds their shared state.
type SessionFactory interface {
	Open(c *Conn) Session
}

// Address is an address advertised to clients.
type Address struct {
	Host string
	Port int
	// Listener is the name of the listener that the client came through, or "" for a default one.
	Listener string
}
