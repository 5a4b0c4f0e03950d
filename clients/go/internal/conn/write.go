package conn

import (
	"net"
	"slices"
	"time"
)

const (
	// writeBytesMax is the approximate limit on the bytes in one write.
	writeBytesMax = 4 << 20

	// writeBuffersMax keeps a vectored write within the kernel's limit on buffers.
	writeBuffersMax = 512

	// writePieceBytes is the chunk size for large writes. Each chunk that the kernel accepts shows
	// that a slow link is making progress.
	writePieceBytes = 128 << 10
)

// piece is a part of a write: heads up to end, then bulk.
type piece struct {
	end  int
	bulk []byte
}

// write admits and writes requests until the connection ends.
func (c *Conn) write() {
	var heads []byte
	var pieces []piece
	var buffers, piece net.Buffers
	for {
		heads, pieces = c.gather(heads[:0], pieces[:0])
		if len(heads) == 0 {
			if c.Err() != nil {
				return
			}
			<-c.wake
			continue
		}
		// Slice heads only now, because appending may have reallocated it.
		buffers = buffers[:0]
		from := 0
		for _, p := range pieces {
			buffers = append(buffers, heads[from:p.end], p.bulk)
			from = p.end
		}
		if from < len(heads) {
			buffers = append(buffers, heads[from:])
		}
		// No write deadline is needed: the watchdog closes a stuck connection, which ends the
		// write.
		err := c.writeAll(buffers, &piece)
		clear(buffers)
		if err != nil {
			c.fail(c.disconnected(err))
			return
		}
		clear(pieces)
	}
}

// writeAll writes buffers in chunks, consuming them. The last chunk does not count as activity,
// because the kernel accepts a short write even if the peer is gone.
func (c *Conn) writeAll(buffers net.Buffers, piece *net.Buffers) error {
	left := 0
	for _, b := range buffers {
		left += len(b)
	}
	for ; left > 2*writePieceBytes; left -= writePieceBytes {
		*piece = (*piece)[:0]
		for room := writePieceBytes; room > 0; {
			n := min(len(buffers[0]), room)
			*piece = append(*piece, buffers[0][:n])
			room -= n
			if buffers[0] = buffers[0][n:]; len(buffers[0]) == 0 {
				buffers = buffers[1:]
			}
		}
		whole := *piece
		_, err := piece.WriteTo(c.net)
		clear(whole)
		*piece = whole
		if err != nil {
			return err
		}
		c.activity.Add(1)
	}
	whole := append((*piece)[:0], buffers...)
	*piece = whole
	_, err := piece.WriteTo(c.net)
	clear(whole)
	*piece = whole
	return err
}

// gather encodes control frames and as many waiting requests as the window and one write hold.
func (c *Conn) gather(heads []byte, pieces []piece) ([]byte, []piece) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil || len(c.inline) > 0 {
		return heads, pieces
	}
	heads = append(heads, c.control...)
	c.control = c.control[:0]
	bytes, taken := len(heads), 0
	for _, r := range c.waiting {
		if bytes > writeBytesMax || len(pieces)*2 >= writeBuffersMax ||
			!c.window.admit(r.payloadBytes) {
			break
		}
		taken++
		c.register(r)
		var bulk []byte
		heads, bulk = r.appendHead(heads)
		if bulk != nil {
			pieces = append(pieces, piece{end: len(heads), bulk: bulk})
		}
		bytes += r.payloadBytes
	}
	c.waiting = slices.Delete(c.waiting, 0, taken)
	c.writing = len(heads) > 0
	return heads, pieces
}

// register gives an admitted request its ID and deadline. The caller must hold the lock.
func (c *Conn) register(r *Request) {
	r.id = c.nextID
	c.nextID++
	r.deadline = time.Now().Add(c.options.RequestTimeout + r.Wait)
	r.trafficStart = c.traffic.Load()
	c.pending[r.id] = r
	if r.watch {
		c.window.release(r.payloadBytes)
	}
	if r.Push != nil {
		c.pushes[r.id] = pushHandler{r.Push, r.Buffer}
	}
}
