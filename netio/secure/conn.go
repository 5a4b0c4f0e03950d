// Package secure provides TLS for event loops, and manages its certificates.
//
// A handshake runs in a goroutine on the blocking socket. Afterward, the same crypto/tls connection
// is driven from memory: Decrypt consumes an event's bytes, and Encrypt fills a buffer. Nothing
// blocks, because the underlying wire returns a timeout when it runs out of bytes, and crypto/tls
// allows such a read to be retried.
package secure

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"os"
	"time"
)

// Conn is a TLS connection that has completed its handshake. It is not safe for concurrent use.
type Conn struct {
	tls     *tls.Conn
	wire    wire
	buffers *Buffers
	write   func([]byte) error
}

// Accept performs the server handshake. It reads nothing beyond the handshake from the socket,
// which the caller still owns.
func Accept(ctx context.Context, socket net.Conn, config *tls.Config) (*Conn, error) {
	return handshake(ctx, socket, config, tls.Server)
}

// Connect is like Accept, but performs the client handshake.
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

// State returns the result of the handshake.
func (c *Conn) State() tls.ConnectionState { return c.tls.ConnectionState() }

// Reader returns a blocking reader of the data that follows the handshake, for use before a loop
// takes over the socket. A record may be left partly read, and the first Decrypt delivers its rest.
func (c *Conn) Reader(socket net.Conn) io.Reader { return socketReader{c, socket} }

type socketReader struct {
	conn   *Conn
	socket net.Conn
}

func (r socketReader) Read(p []byte) (int, error) {
	r.conn.wire.Conn = r.socket
	defer func() { r.conn.wire.Conn = nil }()
	return r.conn.tls.Read(p)
}

// wire is the transport under crypto/tls: the socket during the handshake, and memory afterward.
//
// A read never goes past the end of a TLS record. Otherwise, crypto/tls could finish the handshake
// holding application data for which no event fires, and would grow its buffer beyond one record.
type wire struct {
	net.Conn // nil after the handshake
	in, out  []byte

	header [5]byte // of the next record: type, version, length
	held   int     // header bytes read so far
	left   int     // unread bytes of the record's body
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
