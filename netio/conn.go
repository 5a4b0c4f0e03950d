package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// connState is how far a connection has come.
type connState uint8

const (
	connOpen connState = iota
	// connEnding has been sent its last bytes. What still arrives is thrown away until the
	// client closes or the linger time is over: closing at once with unread bytes would reset
	// the connection and could take the last bytes from the client.
	connEnding
	// connClosed has no socket any more.
	connClosed
)

// Conn is a connection as its session uses it: what it sends to the client, and what it asks of
// shards. Below it is a core.Conn, the socket or what stands in front of it.
type Conn struct {
	reactor *Reactor
	socket  core.Conn
	polled  *socket // the one below it; nil in a simulation
	session Session
	ref     mail.ConnRef

	// Address is where this client is told to connect to.
	Address Address
	// Principal is on whose behalf requests are made. A login replaces it.
	Principal *Principal
	// Client is filled in by the session.
	Client Client

	state      connState
	halfClosed bool // the client has been told that no more bytes come
	paused     bool // it is not read
	dirty      bool // in reactor.dirty
	blocked    bool // in reactor.blocked
	waiting    bool // in reactor.waiting

	heard int64 // Awake when the last byte arrived
	ended int64 // when connEnding began

	opened   int64 // Now at that moment
	received int64 // bytes

	room    []byte // where the next bytes are best read to; set by Ingest
	touched uint64 // bit per shard that has been sent something about this connection

	out      output
	login    standing
	throttle throttle
}

// Reactor is the one that serves the connection.
func (c *Conn) Reactor() *Reactor { return c.reactor }

// Ref is what shards know the connection by.
func (c *Conn) Ref() mail.ConnRef { return c.ref }

// Remote is the client's address.
func (c *Conn) Remote() string { return c.socket.Remote() }

// Open says whether the connection can be sent something.
func (c *Conn) Open() bool { return c.state == connOpen }

// Silence is for how many nanoseconds nothing has arrived.
func (c *Conn) Silence() int64 { return c.reactor.awake - c.heard }

// Room is where the next bytes are best read to, before Receive is told of them: the rest of a
// large batch goes straight into its slab. It is nil when any place is as good.
func (c *Conn) Room() []byte { return c.room }

// Ask passes a request to a shard, which answers the session. It returns false when there is no
// room for it on the way; nothing was taken then, and OVERLOADED is the answer.
func (c *Conn) Ask(shard core.ShardID, request *mail.Request) bool {
	if !c.reactor.admits(shard) {
		return false
	}
	if quota := c.Principal.creation; quota != nil {
		attachQuota(request, quota)
	}
	c.Tell(shard, request)
	return true
}

// Tell passes a request that cannot be refused: something given back, something ended. There is
// at most one for each thing that was lent or begun before, which bounds them.
func (c *Conn) Tell(shard core.ShardID, request *mail.Request) {
	request.Conn = c.ref
	c.touched |= 1 << shard
	c.reactor.tell(shard, request)
}

// AwaitTurn has the session's Room called at the reactor's next turn, for requests that found
// every way full.
func (c *Conn) AwaitTurn() {
	if !c.waiting {
		c.waiting = true
		c.reactor.waiting = append(c.reactor.waiting, c)
	}
}
