// Package secure is TLS for event loops, and the certificates that it needs.
//
// A handshake runs in a goroutine on the blocking socket. After it the same connection of
// crypto/tls is driven over memory: Decrypt takes what an event has brought, and Encrypt fills
// a buffer. Nothing blocks, because the wire below crypto/tls answers with a time-out when its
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

// Conn is a connection of TLS behind its handshake. One thread uses it at a time.
type Conn struct {
	tls     *tls.Conn
	wire    wire
	buffers *Buffers
	write   func([]byte) error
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
