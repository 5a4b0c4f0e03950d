package netio

import (
	"net"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"

	"github.com/pulsemq/pulsemq/core"
)

// directBytesPerEvent bounds what is read straight into slabs for one connection
// before the others have their turn.
const directBytesPerEvent = 1 << 20

// stream stands between a socket and its Conn: it has what a Conn writes to, and is told of what
// has arrived. A plain socket is its own stream. One that encrypts has the socket below it.
type stream interface {
	core.Conn
	halfCloser
	// received takes the bytes of one event and passes on to Conn.Receive what they say.
	received(b []byte)
}

// socket is a client's connection in a gnet loop.
type socket struct {
	loop       *loop
	listener   int // number, for the kind of its session
	advertised Address
	stream     stream
	events     gnet.Conn
	conn       *Conn
	remote     string
	address    limitKey
	limits     *connectionLimits // that count it
	awaited    *connectionLimits // that will count it after the lobby; nil if it is not there
	proof      proof
	closed     bool
}

var _ stream = (*socket)(nil)

// received passes the bytes on as they are, and reads the rest of a large batch from the socket
// into its slab.
func (s *socket) received(b []byte) {
	s.conn.Receive(b)
	for total := 0; total < directBytesPerEvent && !s.closed; {
		room := s.conn.Room()
		if len(room) == 0 {
			return
		}
		n, err := unix.Read(s.events.Fd(), room)
		if err == unix.EINTR {
			continue
		}
		if err != nil || n <= 0 {
			return // nothing there now; the end and failures are found by gnet's next read
		}
		s.conn.Receive(room[:n])
		if total += n; n < len(room) {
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

// Buffered is what the socket has not taken.
func (s *socket) Buffered() int {
	if s.closed {
		return 0
	}
	return s.events.OutboundBuffered()
}

// Remote is the client's address.
func (s *socket) Remote() string { return s.remote }

// Close ends the connection now. It must not be called during the connection's own event.
func (s *socket) Close() {
	if !s.closed {
		_ = s.loop.events.Close(s.events)
	}
}

// CloseWrite tells the client that no more bytes come.
func (s *socket) CloseWrite() {
	if !s.closed {
		_ = unix.Shutdown(s.events.Fd(), unix.SHUT_WR)
	}
}
