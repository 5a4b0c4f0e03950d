package secure

import "os"

const (
	// recordBytesMax is the most plain text in one record of TLS.
	recordBytesMax = 16 << 10
	// plainBytesMax is how many decrypted bytes gather before they are passed on, and
	// sealedBytesMax how many encrypted ones.
	plainBytesMax  = 128 << 10
	sealedBytesMax = 256 << 10
)

// Buffers are shared by the connections of a loop: nothing stays in them after a call.
type Buffers struct {
	plain  []byte
	record []byte // small slices on their way into one record
	sealed []byte
}

// Receiver takes what is decrypted.
type Receiver interface {
	// Room is where the next bytes are best put; nil when any place is as good.
	Room() []byte
	Receive(b []byte)
}

// Attach gives the connection to a loop. write queues bytes for the socket, and keeps none of them.
func (c *Conn) Attach(buffers *Buffers, write func([]byte) error) {
	c.buffers, c.write = buffers, write
}

// Decrypt uses up bytes from the socket. An error ends the connection; io.EOF is the other side's
// orderly end.
func (c *Conn) Decrypt(b []byte, to Receiver) (err error) {
	if c.buffers.plain == nil {
		c.buffers.plain = make([]byte, plainBytesMax)
	}
	for c.wire.in = b; err == nil; {
		into, filled := to.Room(), 0
		if len(into) == 0 {
			into = c.buffers.plain
		}
		for n := 0; filled < len(into) && err == nil; filled += n {
			n, err = c.tls.Read(into[filled:])
		}
		to.Receive(into[:filled]) // also nothing: a part of a record is a sign of life
	}
	c.wire.in = nil
	c.writeOwn()
	if err == os.ErrDeadlineExceeded {
		return nil
	}
	return err
}

// writeOwn sends what TLS says by itself: an alert, or the answer to a key update.
func (c *Conn) writeOwn() {
	if own := c.wire.out; len(own) > 0 {
		c.wire.out = nil
		_ = c.write(own) // the loop finds a broken socket by itself
	}
}

// Encrypt sends the slices in records that are full but for the last.
func (c *Conn) Encrypt(ps ...[]byte) error {
	c.writeOwn()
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

// seal encrypts one record, and writes what has gathered once that has some bytes.
func (c *Conn) seal(p []byte, writeFrom int) error {
	c.wire.out = c.buffers.sealed
	_, err := c.tls.Write(p)
	sealed := c.wire.out
	// The buffer is empty before the write: one that fails has other connections flushed.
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

// CloseWrite sends the alert which says that no more bytes come.
func (c *Conn) CloseWrite() {
	_ = c.tls.CloseWrite() // into memory
	c.writeOwn()
}
