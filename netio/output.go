package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// copyBytesMax is up to where record batches are copied behind their head: one
	// write of few large slices beats one of many small ones.
	copyBytesMax = 8 << 10

	// controlBytesMax bounds the frames without records that wait in front of a
	// write: beyond it they are written at once.
	controlBytesMax = 256 << 10
)

// Records are record batches that wait for the socket behind their head.
type Records struct {
	Shard   core.ShardID
	Batches *mail.Batches // nil: the head alone

	// Request is what Withdraw calls them by; Push says that they answer no request.
	Request uint64
	Push    bool

	head int32 // bytes, in output.heads
	gone bool  // withdrawn
}

// bytes is the size of the batches.
func (r *Records) bytes() int {
	if r.Batches == nil {
		return 0
	}
	return r.Batches.Bytes
}

// output is what a connection has to send.
//
// Frames without records (control) go before those with records. Control is written
// at the end of each event. Records follow one chunk at a time, the next when the
// previous has left for the socket, so that what one connection keeps in memory
// beyond its answers is about one chunk.
//
// Invariants: recordBytes is the sum over records; heads has the heads of records in their
// order; control and heads are nil or lent from the reactor.
type output struct {
	control     []byte
	records     core.Queue[Records]
	recordBytes int
	heads       []byte
	headsSent   int // bytes at the beginning of heads
	chunk       int // bytes of the last write with records, which the socket may not have taken yet

	// written counts the bytes handed to the socket, taken those that it had taken at the
	// last look, stuckSince when it last had taken any.
	written    int64
	taken      int64
	stuckSince int64
}

// headBytes is the size of the heads that wait. Where everything is sent as records, whole answers
// are among them.
func (o *output) headBytes() int { return len(o.heads) - o.headsSent }

func (o *output) empty() bool { return len(o.control) == 0 && o.records.Len() == 0 }

// Buffer returns what frames without records are appended to. Send has to follow.
func (c *Conn) Buffer() []byte {
	if c.out.control == nil {
		c.out.control = c.reactor.buffers.lend()
	}
	return c.out.control
}

// Send takes the Buffer with one more frame for the client.
func (c *Conn) Send(b []byte) {
	if c.state != connOpen {
		return // what was appended is behind the end of the buffer
	}
	c.out.control = b
	c.reactor.Stats.FramesSent++
	c.touch()
	if len(b) >= controlBytesMax {
		c.flushControl()
	}
}

// Head returns what the head of records is appended to. SendRecords has to follow.
func (c *Conn) Head() []byte {
	o := &c.out
	if o.heads == nil {
		o.heads = c.reactor.buffers.lend()
	}
	if o.headsSent > len(o.heads)/2 {
		o.heads = o.heads[:copy(o.heads, o.heads[o.headsSent:])]
		o.headsSent = 0
	}
	return o.heads
}

// SendRecords takes what Head returned, with the head, and the records that follow it. What Send
// takes overtakes them: a protocol that answers in order sends all of it here.
func (c *Conn) SendRecords(head []byte, records Records) {
	if c.state != connOpen {
		c.reactor.Return(records.Shard, records.Batches)
		return
	}
	records.head = int32(len(head) - len(c.out.heads))
	c.out.heads = head
	c.out.records.Push(records)
	c.out.recordBytes += records.bytes()
	c.ChargeFetch(records.bytes())
	c.touch()
}

// Withdraw takes back what of the answer to a request has not been written.
func (c *Conn) Withdraw(request uint64) {
	for i := range c.out.records.Len() {
		records := c.out.records.At(i)
		if records.Push || records.gone || records.Request != request {
			continue
		}
		c.out.recordBytes -= records.bytes()
		c.reactor.Return(records.Shard, records.Batches)
		records.Batches, records.gone = nil, true
	}
}

// Full says whether the connection has as much output waiting as it may, or is ahead of its
// quota.
func (c *Conn) Full() bool {
	return c.overFetchQuota() || c.Congested()
}

// Congested is Full without regard to a quota.
func (c *Conn) Congested() bool {
	return c.out.recordBytes+c.out.headBytes()+c.socket.Buffered() > c.reactor.settings.SendBufferMax
}

// Slow says whether the client has to be given up because it does not read, and how many bytes
// wait for it. Its session says so to it in Tick; the connection ends after that.
func (c *Conn) Slow() (waiting int, slow bool) {
	buffered := c.socket.Buffered()
	stuck := c.blocked && c.out.written-int64(buffered) <= c.out.taken && buffered > 0 &&
		c.reactor.awake-c.out.stuckSince >= c.reactor.settings.SlowReaderTimeout
	return buffered + c.out.recordBytes, stuck || c.flooded()
}

// flooded says whether far more waits than may. Frames without records cannot be held back; a
// client that goes on asking without reading is not waited for.
func (c *Conn) flooded() bool {
	return c.out.headBytes()+c.socket.Buffered() > 2*c.reactor.settings.SendBufferMax+c.out.chunk
}

// touch has the output written at the end of the event.
func (c *Conn) touch() {
	if !c.dirty {
		c.dirty = true
		c.reactor.dirty = append(c.reactor.dirty, c)
	}
}

// flush writes what may be written now: all of control, and records when the socket
// has taken the records before.
func (c *Conn) flush() {
	if c.state == connClosed {
		return
	}
	if c.out.records.Len() == 0 || c.socket.Buffered() > 0 {
		c.flushControl()
	} else {
		c.flushRecords()
	}
	if c.state == connOpen && c.flooded() {
		c.session.Tick()
		c.End()
	}
	if c.state == connEnding {
		c.flushControl()
		c.halfClose()
	}
	if c.state != connClosed && (c.socket.Buffered() > 0 || c.out.records.Len() > 0) {
		c.block()
		if c.socket.Buffered() == 0 {
			// The next chunk may go at once, after the others have had their turn.
			c.reactor.links[0].Reactor.Kick()
		}
	}
}

// block has the reactor look again whether the socket has taken the output.
func (c *Conn) block() {
	if !c.blocked {
		c.blocked = true
		c.out.stuckSince = c.reactor.awake
		c.out.taken = c.out.written - int64(c.socket.Buffered())
		c.reactor.blocked = append(c.reactor.blocked, c)
		c.reactor.unsent += c.unsentBytes()
	}
}

// watch notes whether the socket has taken anything since the last look.
func (c *Conn) watch() {
	if !c.blocked {
		return
	}
	buffered := c.socket.Buffered()
	if taken := c.out.written - int64(buffered); taken > c.out.taken || buffered == 0 {
		c.out.taken = taken
		c.out.stuckSince = c.reactor.awake
	}
}

func (c *Conn) flushControl() {
	if len(c.out.control) == 0 {
		return
	}
	control := c.out.control
	c.out.control = nil
	c.reactor.Stats.BytesSent += uint64(len(control))
	c.out.written += int64(len(control))
	c.wrote(c.socket.Write(control))
	c.reactor.buffers.take(control)
}

// wrote looks at the result of a write.
func (c *Conn) wrote(err error) {
	if err == nil || c.state == connClosed {
		return
	}
	// The connection is gone or will be at once; there is nobody to tell.
	c.reactor.Stats.WritesFailed++
	c.dropOutput()
	if c.state == connOpen {
		c.state = connEnding
		c.ended = c.reactor.awake - lingerTime // the next tick closes it
	}
}

// flushRecords writes control and the next chunk of records as one write. A frame that
// has begun is written to its end, in several writes when it has too many slices:
// nothing may come between its parts.
func (c *Conn) flushRecords() {
	r := c.reactor
	buf := c.out.control
	c.out.control = nil
	if buf == nil {
		buf = r.buffers.lend()
	}
	slices, mark, bytes, total := r.slices[:0], 0, 0, 0
	var err error
	write := func() {
		if len(buf) > mark {
			slices = append(slices, buf[mark:len(buf):len(buf)])
			mark = len(buf)
		}
		if len(slices) == 0 || err != nil {
			return
		}
		for _, slice := range slices {
			total += len(slice)
		}
		err = c.socket.Writev(slices)
		slices = r.slices[:0]
	}
	first := true
	for c.out.records.Len() > 0 && err == nil && c.state != connClosed {
		size := c.out.records.Front().bytes()
		if !first && bytes+size > core.AnswerChunkBytesMax {
			break
		}
		first = false
		// Taken out of the queue before anything is written: a failed write ends in
		// Lost, which returns what is queued. The batches go back after the write,
		// which copies what the socket does not take.
		records, head := c.out.pop()
		if records.gone {
			continue
		}
		r.returns = append(r.returns, returning{records.Shard, records.Batches})
		buf = append(buf, head...)
		bytes += len(head) + size
		for i := 0; size > 0 && i < len(records.Batches.Slices); i++ {
			slice := records.Batches.Slices[i]
			if size <= copyBytesMax {
				buf = append(buf, slice...)
				continue
			}
			// Room for the copied bytes before this slice, the slice, and those at the end.
			if len(slices)+3 > core.AnswerSlicesMax {
				write()
			}
			if len(buf) > mark {
				slices = append(slices, buf[mark:len(buf):len(buf)])
				mark = len(buf)
			}
			slices = append(slices, slice)
		}
		r.Stats.FramesSent++
		r.Stats.BatchBytesSent += uint64(size)
	}
	write()
	clear(r.slices[:])
	for i := range r.returns {
		r.Return(r.returns[i].shard, r.returns[i].batches)
	}
	clear(r.returns)
	r.returns = r.returns[:0]
	if c.out.records.Len() == 0 {
		r.buffers.take(c.out.heads)
		c.out.heads, c.out.headsSent = nil, 0
	}
	r.Stats.BytesSent += uint64(total)
	c.out.written += int64(total)
	c.out.chunk = total
	r.buffers.take(buf)
	c.wrote(err)
}

// pop takes the oldest records out; their head is good until the next Head.
func (o *output) pop() (Records, []byte) {
	records := o.records.Pop()
	o.recordBytes -= records.bytes()
	head := o.heads[o.headsSent : o.headsSent+int(records.head)]
	o.headsSent += int(records.head)
	return records, head
}

// dropOutput forgets what was not written and returns the answers.
func (c *Conn) dropOutput() {
	c.reactor.buffers.take(c.out.control)
	c.out.control = nil
	c.dropRecords()
}

// dropRecords forgets the records that wait.
func (c *Conn) dropRecords() {
	for c.out.records.Len() > 0 {
		records := c.out.records.Pop()
		c.reactor.Return(records.Shard, records.Batches)
	}
	c.reactor.buffers.take(c.out.heads)
	c.out.heads, c.out.headsSent = nil, 0
	c.out.records = core.Queue[Records]{}
	c.out.recordBytes = 0
}

// lingerTime is how long an ending connection waits for the client to close.
const lingerTime = int64(2e9)

// End closes the connection once the client has what was sent without records. The session
// hears nothing more but Lost.
func (c *Conn) End() {
	if c.state != connOpen {
		return
	}
	c.dropRecords()
	c.state = connEnding
	c.ended = c.reactor.awake
	c.touch()
}

// halfCloser is a connection that can say that no more bytes will come.
type halfCloser interface {
	CloseWrite()
}

// halfClose follows the last bytes once the socket has taken them.
func (c *Conn) halfClose() {
	if c.halfClosed || len(c.out.control) > 0 || c.socket.Buffered() > 0 {
		return
	}
	c.halfClosed = true
	if s, ok := c.socket.(halfCloser); ok {
		s.CloseWrite()
	}
}
