package peer

import (
	"net"
	"slices"
	"syscall"
	"unsafe"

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
	loop     *Loop
	link     *link.Link // the link that dialed; nil if accepted
	socket   gnet.Conn
	tls      *connTLS // nil without TLS
	session  *link.Session
	remote   string
	greeting greeting // of an accepted connection
	closed   bool
}

var _ core.Conn = (*conn)(nil)

// opened starts the session. It returns false if there are too many connections, the link was
// removed, a newer connection has replaced this one, or the connection is already lost.
func (c *conn) opened(socket gnet.Conn) bool {
	c.socket = socket
	if c.tls != nil {
		c.tls.Attach(&c.loop.tlsBuffers, c.writePlain)
	}
	if c.link != nil {
		c.session = c.loop.peers.Dialed(c.link, c)
	} else if !c.superseded() {
		if c.session = c.loop.peers.Accept(c); c.session != nil {
			c.loop.accepted = append(c.loop.accepted, c)
		}
	}
	if c.session == nil {
		return false
	}
	if c.closed {
		// Writing the HELLO failed, and OnClose ran before there was a session to notify. This
		// happens when the link is redialed while the peer's process is exiting.
		c.session.Lost()
		return false
	}
	if c.tls != nil {
		c.session.SetCertNode(c.tls.node)
	}
	if c.link == nil {
		c.receiveGreeting()
	}
	return true
}

// superseded reports whether a connection that was accepted later is open for the same link. The
// listener greets connections concurrently, so they can reach the loop in any order. After this
// process was paused, for example, attempts that the peer has long abandoned are waiting together
// with its current one, and they must not replace it.
func (c *conn) superseded() bool {
	return slices.ContainsFunc(c.loop.accepted, func(other *conn) bool {
		return other.greeting.from == c.greeting.from && other.greeting.number > c.greeting.number &&
			other.session.Open()
	})
}

// receiveGreeting passes the data that the listener has read to the session.
func (c *conn) receiveGreeting() {
	data := c.greeting.data
	c.greeting.data = nil
	if c.tls != nil && !c.checkTrust() {
		return
	}
	c.session.Receive(data)
	if c.tls != nil && !c.closed {
		c.decrypt(nil) // the rest of the last TLS record
	}
	c.session.Flush()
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

// Writev queues up to link.SlicesMax slices as one write.
func (c *conn) Writev(ps [][]byte) error {
	if c.tls != nil {
		return c.tls.Encrypt(ps...)
	}
	if c.closed {
		return net.ErrClosed
	}
	written := 0
	if c.socket.OutboundBuffered() == 0 {
		written = c.writeDirect(ps)
	}
	for _, p := range ps { // gnet buffers the rest, or detects the error
		if written < len(p) {
			if err := c.writePlain(p[written:]); err != nil {
				return err
			}
		}
		written = max(0, written-len(p))
	}
	return nil
}

// writeDirect makes one writev call and returns how many bytes the socket took. gnet's Writev would
// allocate for more than eight slices.
func (c *conn) writeDirect(ps [][]byte) int {
	vector := c.loop.vector[:len(ps)]
	for i, p := range ps {
		vector[i].Base = unsafe.SliceData(p)
		vector[i].SetLen(len(p))
	}
	n, _, errno := syscall.Syscall(syscall.SYS_WRITEV, uintptr(c.socket.Fd()),
		uintptr(unsafe.Pointer(unsafe.SliceData(vector))), uintptr(len(vector)))
	clear(vector)
	if errno != 0 {
		return 0
	}
	return int(n)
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
