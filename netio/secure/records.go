package secure

import "os"

const (
	// recordBytesMax is the maximum plaintext size of a TLS record.
	recordBytesMax = 16 << 10
	// plainBytesMax is how many decrypted bytes are buffered before they are passed on.
	plainBytesMax = 128 << 10
	// sealedBytesMax is how many encrypted bytes are buffered before they are written. It leaves
	// room for one more TLS record within 256 KiB. A larger write would waste memory, because gnet
	// keeps unsent bytes in buffers that are rounded up to a power of two.
	sealedBytesMax = 256<<10 - recordBytesMax - 1<<10
)

// Buffers is scratch space shared by a loop's connections. No data stays in it between calls.
type Buffers struct {
	plain  []byte
	record []byte // combines small slices into one record
	sealed []byte
}

// Receiver receives decrypted data.
type Receiver interface {
	// ReadBuffer returns the preferred buffer for the next bytes, or nil if any will do.
	ReadBuffer() []byte
	Receive(b []byte)
}

// Attach binds the connection to a loop's buffers. write must queue bytes for the socket without
// retaining its argument.
func (c *Conn) Attach(buffers *Buffers, write func([]byte) error) {
	c.buffers, c.write = buffers, write
}

// Decrypt consumes bytes from the socket. Any error ends the connection. io.EOF means that the peer
// closed it cleanly.
func (c *Conn) Decrypt(b []byte, to Receiver) (err error) {
	if c.buffers.plain == nil {
		c.buffers.plain = make([]byte, plainBytesMax)
	}
	for c.wire.in = b; err == nil; {
		into, filled := to.ReadBuffer(), 0
		if len(into) == 0 {
			into = c.buffers.plain
		}
		for n := 0; filled < len(into) && err == nil; filled += n {
			n, err = c.tls.Read(into[filled:])
		}
		to.Receive(into[:filled]) // even if empty: a partial record counts as activity
	}
	c.wire.in = nil
	c.flushControl()
	if err == os.ErrDeadlineExceeded {
		return nil
	}
	return err
}

// flushControl sends the messages that TLS generates itself: alerts and replies to key updates.
func (c *Conn) flushControl() {
	if own := c.wire.out; len(own) > 0 {
		c.wire.out = nil
		_ = c.write(own) // the loop detects a broken socket
	}
}

// Encrypt sends the slices as TLS records. All records but the last are full.
func (c *Conn) Encrypt(ps ...[]byte) error {
	c.flushControl()
	record := c.buffers.record[:0]
	for _, p := range ps {
		for len(p) > 0 {
			n := min(len(p), recordBytesMax-len(record))
			full := p[:n]
			if p = p[n:]; n < recordBytesMax {
				if record = append(record, full...); len(record) < recordBytesMax {
					break
				}
				full, record = record, record[:0]
			}
			if err := c.seal(full, sealedBytesMax); err != nil {
				return err
			}
		}
	}
	c.buffers.record = record
	return c.seal(record, 1)
}

// seal encrypts one record, and writes the buffered output once it reaches writeFrom bytes.
func (c *Conn) seal(p []byte, writeFrom int) error {
	c.wire.out = c.buffers.sealed
	_, err := c.tls.Write(p)
	sealed := c.wire.out
	// Empty the shared buffer before writing. A failed write causes other connections to be
	// flushed, and they use the same buffer.
	c.wire.out, c.buffers.sealed = nil, sealed[:0]
	switch {
	case err != nil:
		return err
	case len(sealed) >= writeFrom:
		return c.write(sealed)
	}
	c.buffers.sealed = sealed
	return nil
}

// CloseWrite sends the close_notify alert.
func (c *Conn) CloseWrite() {
	_ = c.tls.CloseWrite() // into memory
	c.flushControl()
}
