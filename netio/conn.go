package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// connState is a connection's lifecycle state.
type connState uint8

const (
	connOpen connState = iota
	// connEnding means that the last bytes have been sent. Input is discarded until the client
	// closes or lingerTime expires. Closing with unread input would reset the connection, and the
	// client could lose those last bytes.
	connEnding
	// connClosed means that the socket is closed.
	connClosed
)

// Conn is a session's interface for writing to the client and sending requests to shards. It wraps
// a core.Conn, which is a socket or a layer on top of one.
type Conn struct {
	reactor   *Reactor
	socket    core.Conn
	rawSocket *socket // the underlying socket; nil in a simulation
	session   Session
	ref       mail.ConnRef

	// Address is the address advertised to this client.
	Address Address
	// Principal is the identity that requests run as. A login replaces it.
	Principal *Principal
	// Client is filled in by the session.
	Client Client

	state      connState
	halfClosed bool // the write side has been shut down
	paused     bool // reading is paused
	dirty      bool // in reactor.dirty
	flushLast  bool // its client isn't waiting for any of its new output
	blocked    bool // in reactor.blocked
	waiting    bool // in reactor.waiting

	lastReadAt  int64 // Reactor.Uptime when the last byte arrived
	endedAt     int64 // when connEnding began
	trimmedAt   int64 // see TrimDue
	resumedTick int64 // Reactor.ticks when reading last resumed

	openedAt int64 // Reactor.Now when the connection was opened
	received int64 // bytes

	readBuffer []byte // preferred buffer for the next read; set by Ingest
	usedShards uint64 // one bit per shard that was sent a request for this connection

	out      output
	login    loginState
	throttle throttle

	failedReads []failedRead // not nil while the connection is in reactor.failedReaders
}

// Ref returns the reference by which shards identify the connection.
func (c *Conn) Ref() mail.ConnRef { return c.ref }

// Remote is the client's address.
func (c *Conn) Remote() string { return c.socket.Remote() }

// Open reports whether the connection still accepts output.
func (c *Conn) Open() bool { return c.state == connOpen }

// IdleTime returns the nanoseconds since data last arrived.
func (c *Conn) IdleTime() int64 { return c.reactor.uptime - c.lastReadAt }

// QuietTime is like IdleTime, but also restarts when the client reads output that was waiting. A client
// can't respond to a PING that is behind a long download.
func (c *Conn) QuietTime() int64 { return c.reactor.uptime - max(c.lastReadAt, c.out.stuckSince) }

// ReadBuffer returns the buffer to read into before calling Receive, so that the rest of a large
// batch goes straight into its slab. It returns nil if any buffer will do.
func (c *Conn) ReadBuffer() []byte { return c.readBuffer }

// TrySubmit sends a request to a shard, which responds to the session. It returns false if the
// shard's backlog is full. The caller then still owns the request, and should return OVERLOADED to
// the client.
func (c *Conn) TrySubmit(shard core.ShardID, request *mail.Request) bool {
	if !c.reactor.backlogHasSpace(shard) {
		return false
	}
	if a := c.login.authorization; a != nil && a.creation != nil {
		attachQuota(request, a.creation)
	}
	c.Submit(shard, request)
	return true
}

// Submit sends a request to a shard even if its backlog is full. Use it for requests that must not
// fail, such as one that releases a resource. The backlog stays bounded, because there is at most
// one such request for each resource acquired earlier.
func (c *Conn) Submit(shard core.ShardID, request *mail.Request) {
	request.Conn, request.Principal = c.ref, c.Principal.hash
	c.usedShards |= 1 << shard
	c.reactor.send(shard, request)
}

// AwaitTurn schedules a call to the session's Resume on the reactor's next turn, to retry requests
// that found a backlog full.
func (c *Conn) AwaitTurn() {
	if !c.waiting {
		c.waiting = true
		c.reactor.waiting = append(c.reactor.waiting, c)
	}
}
