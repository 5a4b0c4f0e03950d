package peer

import (
	"net"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/cluster/link"
	"github.com/pulsemq/pulsemq/core"
)

// directBytesPerEvent limits how much one connection reads straight into frame buffers before other
// connections get a turn.
const directBytesPerEvent = 4 << 20

// conn adapts a socket to the core.Conn that a link.Session uses.
type conn struct {
	loop    *Loop
	link    *link.Link // the link that dialed; nil if accepted
	socket  gnet.Conn
	tls     *connTLS // nil without TLS
	session *link.Session
	remote  string
	closed  bool
}

var _ core.Conn = (*conn)(nil)

// opened starts the session. It returns false if there are too many or the link was removed.
func (c *conn) opened(socket gnet.Conn) bool {
	c.socket = socket
	if c.link != nil {
		c.session = c.loop.peers.Dialed(c.link, c)
	} else {
		c.session = c.loop.peers.Accept(c)
	}
	if c.session != nil && c.tls != nil {
		c.session.SetCertNode(c.tls.node)
	}
	return c.session != nil
}

// onTraffic handles incoming data.
func (c *conn) onTraffic() {
	b, _ := c.socket.Next(-1) // returns all buffered bytes and cannot fail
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
		room := c.session.ReadBuffer()
		if len(room) == 0 {
			return
		}
		n, err := unix.Read(c.socket.Fd(), room)
		if err == unix.EINTR {
			continue
		}
		if err != nil || n <= 0 {
			return // no data yet; gnet's next read detects EOF and errors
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

// Buffered returns the number of bytes that the kernel has not yet accepted.
func (c *conn) Buffered() int {
	if c.closed {
		return 0
	}
	return c.socket.OutboundBuffered()
}

// Remote is the other node's address.
func (c *conn) Remote() string { return c.remote }

// Close closes the connection. gnet's Close must not be called during the connection's own event,
// so in that case the event handler closes it on return.
func (c *conn) Close() {
	if c.closed {
		return
	}
	c.closed = true
	if c.loop.current != c {
		_ = c.loop.events.Close(c.socket)
	}
}
