package peer

import (
	"net"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// directBytesPerEvent bounds what is read straight into an owner's memory for one connection
// before the others have their turn.
const directBytesPerEvent = 4 << 20

// conn is a connection as its session sees it.
type conn struct {
	loop    *Loop
	link    *link.Link // that has dialed it; nil if it was accepted
	socket  gnet.Conn
	tls     *connTLS // nil: plain
	session *link.Session
	remote  string
	closed  bool
}

var _ core.Conn = (*conn)(nil)

// opened begins the session. It is false when there are too many, or its link was removed.
func (c *conn) opened(socket gnet.Conn) bool {
	c.socket = socket
	if c.link != nil {
		c.session = c.loop.peers.Dialed(c.link, c)
	} else {
		c.session = c.loop.peers.Accept(c)
	}
	if c.session != nil && c.tls != nil {
		c.session.Certify(c.tls.node)
	}
	return c.session != nil
}

// traffic takes what has arrived.
func (c *conn) traffic() {
	b, _ := c.socket.Next(-1) // without an error: all that there is
	if c.tls != nil {
		c.decrypt(b)
	} else {
		c.session.Receive(b)
		c.readDirect()
	}
	c.session.Flush()
}

// readDirect reads the rest of a large frame from the socket into its memory.
func (c *conn) readDirect() {
	for total := 0; total < directBytesPerEvent && !c.closed; {
		room := c.session.Room()
		if len(room) == 0 {
			return
		}
		n, err := unix.Read(c.socket.Fd(), room)
		if err == unix.EINTR {
			continue
		}
		if err != nil || n <= 0 {
			return // nothing there now; the end and failures are found by gnet's next read
		}
		c.session.Receive(room[:n])
		if total += n; n < len(room) {
			return
		}
	}
}

// Write queues p.
func (c *conn) Write(p []byte) error {
	if c.tls != nil {
		return c.tls.Encrypt(p)
	}
	return c.writePlain(p)
}

func (c *conn) writePlain(p []byte) error {
	if c.closed {
		return net.ErrClosed
	}
	_, err := c.socket.Write(p)
	return err
}

// Writev queues the slices as one write.
func (c *conn) Writev(ps [][]byte) error {
	if c.tls != nil {
		return c.tls.Encrypt(ps...)
	}
	if c.closed {
		return net.ErrClosed
	}
	_, err := c.socket.Writev(ps)
	return err
}

// Buffered is what the socket has not taken.
func (c *conn) Buffered() int {
	if c.closed {
		return 0
	}
	return c.socket.OutboundBuffered()
}

// Remote is the other node's address.
func (c *conn) Remote() string { return c.remote }

// Close ends the connection. gnet must not be told during the connection's own event, which then
// ends with it.
func (c *conn) Close() {
	if c.closed {
		return
	}
	c.closed = true
	if c.loop.current != c {
		_ = c.loop.events.Close(c.socket)
	}
}
