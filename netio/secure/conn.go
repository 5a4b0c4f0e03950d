// Package secure is TLS for event loops, and the certificates that it needs.
//
// A handshake runs in a goroutine on the blocking socket. After it the same connection of
// crypto/tls is driven over memory: Feed and Read decrypt what an event has brought, Seal encrypts
// into a buffer. Nothing blocks, because the wire below crypto/tls answers with a time-out when its
// bytes are used up, and crypto/tls lets such a read be repeated.
package secure

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"net"
	"os"
	"time"
)

// RecordBytesMax is the most plain text in one record of TLS.
const RecordBytesMax = 16 << 10

// Conn is a connection of TLS behind its handshake. One thread uses it at a time.
type Conn struct {
	tls  *tls.Conn
	wire wire
}

// Accept shakes hands as the server. It reads no byte beyond the handshake from the socket, which
// stays the caller's.
func Accept(ctx context.Context, socket net.Conn, config *tls.Config) (*Conn, error) {
	return handshake(ctx, socket, config, tls.Server)
}

// Connect is Accept for the side that has dialled.
func Connect(ctx context.Context, socket net.Conn, config *tls.Config) (*Conn, error) {
	return handshake(ctx, socket, config, tls.Client)
}

func handshake(ctx context.Context, socket net.Conn, config *tls.Config,
	side func(net.Conn, *tls.Config) *tls.Conn) (*Conn, error) {
	c := &Conn{wire: wire{Conn: socket}}
	c.tls = side(&c.wire, config)
	if err := c.tls.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	c.wire.Conn = nil
	return c, nil
}

// State is what the handshake has found.
func (c *Conn) State() tls.ConnectionState { return c.tls.ConnectionState() }

// Feed takes bytes from the socket. Read has to be called until it has used them up.
func (c *Conn) Feed(b []byte) { c.wire.in = b }

// Read decrypts into p until that is full or the fed bytes are used up. An error ends the
// connection; io.EOF is the other side's orderly end.
func (c *Conn) Read(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var more int
		more, err = c.tls.Read(p[n:])
		n += more
	}
	if err == os.ErrDeadlineExceeded {
		err = nil
	}
	return n, err
}

// Owes says whether Read has left something to be sent: an alert, or the answer to a key update.
// The next Seal brings it.
func (c *Conn) Owes() bool { return len(c.wire.out) > 0 }

// Seal appends the records for p to out.
func (c *Conn) Seal(out, p []byte) ([]byte, error) {
	c.wire.out = append(out, c.wire.out...)
	_, err := c.tls.Write(p)
	out, c.wire.out = c.wire.out, nil
	return out, err
}

// SealEnd appends the alert which says that no more bytes come.
func (c *Conn) SealEnd(out []byte) []byte {
	_ = c.tls.CloseWrite() // into memory
	out, c.wire.out = append(out, c.wire.out...), nil
	return out
}

// wire is what crypto/tls reads and writes: the socket during the handshake, memory after it.
//
// A read never passes the end of a record. Else crypto/tls would hold bytes of the application when
// the handshake ends, for which no event comes, and would grow its buffer beyond one record.
type wire struct {
	net.Conn // nil after the handshake
	in, out  []byte

	header [5]byte // of the next record: type, version, length
	held   int     // bytes of header
	left   int     // of the record's body
}

func (w *wire) Read(p []byte) (n int, err error) {
	if w.left > 0 {
		n, err = w.take(p[:min(len(p), w.left)])
		w.left -= n
		return n, err
	}
	n, err = w.take(p[:min(len(p), len(w.header)-w.held)])
	if w.held += copy(w.header[w.held:], p[:n]); w.held == len(w.header) {
		w.held, w.left = 0, int(binary.BigEndian.Uint16(w.header[3:]))
	}
	return n, err
}

func (w *wire) take(p []byte) (int, error) {
	if w.Conn != nil {
		return w.Conn.Read(p)
	}
	if len(w.in) == 0 {
		w.in = nil
		return 0, os.ErrDeadlineExceeded
	}
	n := copy(p, w.in)
	w.in = w.in[n:]
	return n, nil
}

func (w *wire) Write(p []byte) (int, error) {
	if w.Conn != nil {
		return w.Conn.Write(p)
	}
	w.out = append(w.out, p...)
	return len(p), nil
}

// SetWriteDeadline is called for the closing alert, which goes to memory.
func (w *wire) SetWriteDeadline(time.Time) error { return nil }
