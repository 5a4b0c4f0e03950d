package netio

import (
	"net"
	"sync/atomic"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio/login"
)

// directBytesPerEvent limits how much one connection reads straight into slabs before other
// connections get a turn.
const directBytesPerEvent = 1 << 20

// stream is the layer between a socket and its Conn, in both directions. A plain socket is its own
// stream, and a TLS stream wraps the socket.
type stream interface {
	core.Conn
	halfCloser
	// received decodes the bytes of one event and passes them to Conn.Receive.
	received(b []byte)
}

// socket is a client's connection in a gnet loop.
type socket struct {
	loop          *loop
	listener      int // listener index, which selects the session factory
	advertised    Address
	stream        stream
	events        gnet.Conn
	conn          *Conn
	remote        string
	address       limitKey
	limits        *connectionLimits // the limits that count this socket
	regularLimits *connectionLimits // set only while this is an overflow connection
	transport     transportAuth
	authenticator *login.Authenticator
	plaintext     *atomic.Int64 // Server.plaintext, if the client could have used TLS and did not
	closed        bool
}

var _ stream = (*socket)(nil)

func (s *socket) countPlaintext(change int64) {
	if s.plaintext != nil {
		s.plaintext.Add(change)
	}
}

// received passes the bytes on as they are, and reads the rest of a large batch from the socket
// into its slab.
func (s *socket) received(b []byte) {
	s.conn.Receive(b)
	for total := 0; total < directBytesPerEvent && !s.closed; {
		buf := s.conn.ReadBuffer()
		if len(buf) == 0 {
			return
		}
		n, err := unix.Read(s.events.Fd(), buf)
		if err == unix.EINTR {
			continue
		}
		if err != nil || n <= 0 {
			return // no data yet; gnet's next read detects EOF and errors
		}
		s.conn.Receive(buf[:n])
		if total += n; n < len(buf) {
			return
		}
	}
}

// Write queues p.
func (s *socket) Write(p []byte) error {
	if s.closed {
		return net.ErrClosed
	}
	_, err := s.events.Write(p)
	return err
}

// Writev queues the slices as one write.
func (s *socket) Writev(ps [][]byte) error {
	if s.closed {
		return net.ErrClosed
	}
	if len(ps) == 1 {
		_, err := s.events.Write(ps[0])
		return err
	}
	_, err := s.events.Writev(ps)
	return err
}

// Buffered returns the number of bytes that the kernel has not yet accepted.
func (s *socket) Buffered() int {
	if s.closed {
		return 0
	}
	return s.events.OutboundBuffered()
}

// Undelivered returns the number of bytes that the kernel has accepted but not delivered, or -1.
func (s *socket) Undelivered() int {
	if s.closed {
		return -1
	}
	return undelivered(s.events.Fd())
}

// Remote is the client's address.
func (s *socket) Remote() string { return s.remote }

// Close ends the connection now. It must not be called while the connection's bytes are being
// received.
func (s *socket) Close() {
	if !s.closed {
		_ = s.loop.events.Close(s.events)
	}
}

// CloseWrite shuts down the socket's write side.
func (s *socket) CloseWrite() {
	if !s.closed {
		_ = unix.Shutdown(s.events.Fd(), unix.SHUT_WR)
	}
}
