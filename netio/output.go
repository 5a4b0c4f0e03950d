package netio

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

const (
	// copyBytesMax is the largest size at which record batches are copied into the write buffer.
	// Writing a few large slices is faster than writing many small ones.
	copyBytesMax = 8 << 10

	// writeBufferBytes is the size of a reactor's write buffer. A chunk of many small batches, which
	// is typical for a Kafka consumer, takes several writes instead of a larger buffer.
	writeBufferBytes = 256 << 10

	// controlBytesMax is the buffered size at which frames without records are written immediately.
	controlBytesMax = 256 << 10
)

// Records is a queued frame: its encoded header and fields (the head), followed by record batches.
type Records struct {
	Shard   core.ShardID
	Batches *mail.Batches // nil if there is only a head

	// Request is the ID of the request that this frame responds to; Conn.Withdraw looks for it. The
	// Push field is set if the frame is not a response to any request.
	Request uint64
	Push    bool
	// Reader is the subscription that the fetch quota charges, or nil for a fetch.
	Reader *QuotaReader

	head      int32 // bytes, in output.heads
	withdrawn bool  // withdrawn
}

// bytes is the size of the batches.
func (r *Records) bytes() int {
	if r.Batches == nil {
		return 0
	}
	return r.Batches.Bytes
}

// output is a connection's pending output.
//
// Frames without records are called control frames. They are written at the end of each event,
// ahead of frames with records. Records are written one chunk at a time, each after the socket has
// accepted the previous one, so a connection buffers about one chunk in addition to its responses.
//
// Invariants: recordBytes is the total size of the queued records. The heads buffer holds the head
// of each queued frame (the bytes before its batches), in order. The control and heads buffers are
// nil or borrowed from the reactor.
type output struct {
	control     []byte
	records     core.ElasticQueue[Records]
	recordBytes int
	heads       []byte
	headsSent   int // bytes of heads already written
	chunk       int // size of the last write with records, which may still be buffered

	// The written field counts the bytes passed to the socket for writing. The accepted field is
	// how many of them the kernel had accepted at the last check. stuckSince is when the socket
	// last made progress.
	written    int64
	accepted   int64
	stuckSince int64

	undelivered int // bytes in the kernel at the last call of trackDelivery
}

// headBytes returns the size of the queued frames without their record batches. If the protocol
// sends everything through SendRecords, this includes the responses that have no records.
func (o *output) headBytes() int { return len(o.heads) - o.headsSent }

func (o *output) empty() bool { return len(o.control) == 0 && o.records.Len() == 0 }

// Buffer returns the buffer to append a frame without records to. Pass the result to Send.
func (c *Conn) Buffer() []byte {
	if c.out.control == nil {
		c.out.control = c.reactor.GetBuffer()
	}
	return c.out.control
}

// SendLast is like Send, for a frame that the client isn't waiting for. Unless the connection has other output, it is
// written after the event's other connections.
func (c *Conn) SendLast(b []byte) {
	last := !c.dirty || c.flushLast
	c.Send(b)
	c.flushLast = last
}

// Send queues the frame that was appended to the result of Buffer.
func (c *Conn) Send(b []byte) {
	if c.state != connOpen {
		return // the appended bytes are past the buffer's length
	}
	c.out.control = b
	c.reactor.Stats.FramesSent++
	c.markDirty()
	if len(b) >= controlBytesMax {
		if c.flushControl(); c.blocked { // otherwise, block counts it
			c.reactor.unsent += len(b)
		}
	}
}

// Head returns the buffer to append a frame's head to. Pass the result to SendRecords.
func (c *Conn) Head() []byte {
	o := &c.out
	if o.heads == nil {
		o.heads = c.reactor.GetBuffer()
	}
	if o.headsSent > len(o.heads)/2 {
		o.heads = o.heads[:copy(o.heads, o.heads[o.headsSent:])]
		o.headsSent = 0
	}
	return o.heads
}

// SendRecords queues the head that was appended to the result of Head, followed by records. Frames
// passed to Send overtake these, so a protocol with ordered responses must send everything here.
func (c *Conn) SendRecords(head []byte, records Records) {
	if c.state != connOpen {
		c.reactor.Return(records.Shard, records.Batches)
		return
	}
	records.head = int32(len(head) - len(c.out.heads))
	c.reactor.unflushed += int(records.head)
	c.out.heads = head
	c.out.records.Push(records)
	c.out.recordBytes += records.bytes()
	c.chargeReader(cmp.Or(records.Reader, &c.throttle.fetches), records.bytes())
	c.markDirty()
}

// Withdraw drops the unwritten parts of the response to a request.
func (c *Conn) Withdraw(request uint64) {
	for i := range c.out.records.Len() {
		records := c.out.records.At(i)
		if records.Push || records.withdrawn || records.Request != request {
			continue
		}
		c.out.recordBytes -= records.bytes()
		c.reactor.Return(records.Shard, records.Batches)
		records.Batches, records.withdrawn = nil, true
	}
}

// Full reports whether the connection has exceeded its send buffer or its fetch quota.
func (c *Conn) Full() bool { return c.FullFor(&c.throttle.fetches) }

// FullFor is like Full, for a subscription.
func (c *Conn) FullFor(reader *QuotaReader) bool { return c.Congested() || c.overFetchQuota(reader) }

// Congested is like Full, but ignores the quota.
func (c *Conn) Congested() bool {
	return c.out.recordBytes+c.out.headBytes()+c.socket.Buffered() > c.reactor.settings.SendBufferMax
}

// HasUnsentRecords reports whether End would drop a frame that was passed to SendRecords.
func (c *Conn) HasUnsentRecords() bool { return c.out.records.Len() > 0 }

// Slow returns the number of pending bytes, and whether the client must be disconnected for not
// reading. The session notifies the client in Tick, and the connection then ends.
func (c *Conn) Slow() (waiting int, slow bool) {
	buffered := c.socket.Buffered()
	stuck := c.blocked && c.out.written-int64(buffered) <= c.out.accepted && buffered > 0 &&
		(c.reactor.uptime-c.out.stuckSince >= c.reactor.settings.SlowReaderTimeout || c.blocksReaders())
	return buffered + c.out.recordBytes, stuck || c.Flooded()
}

// Flooded reports whether pending output is far above the limit. Frames without records cannot be
// held back, so a client that keeps sending requests without reading gets no grace period.
func (c *Conn) Flooded() bool {
	return c.out.headBytes()+c.socket.Buffered() > 2*c.reactor.settings.SendBufferMax+c.out.chunk
}

// markDirty schedules a flush at the end of the event.
func (c *Conn) markDirty() {
	c.flushLast = false
	if !c.dirty {
		c.dirty = true
		c.reactor.dirty = append(c.reactor.dirty, c)
	}
}

// flush writes all control frames, and also records if the socket has accepted all earlier output.
func (c *Conn) flush() {
	if c.state == connClosed {
		return
	}
	// A session that found the connection congested waits for Resume. It must get that call even if
	// this write empties the queue, which can happen when one batch exceeds the send buffer.
	congested := c.Congested()
	if c.out.records.Len() == 0 || c.socket.Buffered() > 0 {
		c.flushControl()
	} else {
		c.flushRecords()
	}
	if c.state == connOpen && c.Flooded() {
		c.session.Tick()
		c.End()
	}
	if c.state == connEnding {
		c.flushControl()
		c.halfClose()
	}
	if c.state != connClosed && (congested || c.socket.Buffered() > 0 || c.out.records.Len() > 0) {
		c.block()
		if c.socket.Buffered() == 0 {
			// The next chunk can go as soon as the other connections have had their turn.
			c.reactor.links[0].Reactor.Kick()
		}
	}
}

// block adds the connection to those that the reactor polls for write progress.
func (c *Conn) block() {
	if !c.blocked {
		c.blocked = true
		c.out.stuckSince = c.reactor.uptime
		c.out.accepted = c.out.written - int64(c.socket.Buffered())
		c.reactor.blocked = append(c.reactor.blocked, c)
		c.reactor.unsent += c.unsentBytes()
	}
}

// trackWriteProgress records whether the socket has accepted any bytes since the last check.
func (c *Conn) trackWriteProgress() {
	if !c.blocked {
		return
	}
	buffered := c.socket.Buffered()
	if accepted := c.out.written - int64(buffered); accepted > c.out.accepted || buffered == 0 {
		c.out.accepted = accepted
		c.out.stuckSince = c.reactor.uptime
	}
}

// trackDelivery also counts it as progress if the kernel's buffer has shrunk. The kernel accepts more only once a
// third of that buffer is free, which can take a slow reader minutes.
func (c *Conn) trackDelivery() {
	before := c.out.undelivered
	c.out.undelivered = 0
	if s, ok := c.socket.(interface{ Undelivered() int }); ok && c.blocked {
		if c.out.undelivered = s.Undelivered(); c.out.undelivered >= 0 && c.out.undelivered < before {
			c.out.stuckSince = c.reactor.uptime
		}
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
	c.handleWriteResult(c.socket.Write(control))
	c.reactor.PutBuffer(control)
}

// handleWriteResult handles the result of a write.
func (c *Conn) handleWriteResult(err error) {
	if err == nil || c.state == connClosed {
		return
	}
	// The connection is closed or about to be, so the error cannot be reported.
	c.reactor.Stats.WritesFailed++
	c.dropOutput()
	if c.state == connOpen {
		c.state = connEnding
		c.endedAt = c.reactor.uptime - lingerTime // the next tick closes it
	}
}

// flushRecords writes the control frames and the next chunk of records in one write. A frame with
// too many slices takes several writes, but is always finished, because nothing may come between
// its parts.
func (c *Conn) flushRecords() {
	r := c.reactor
	buf := append(r.writeBuffer, c.out.control...)
	r.PutBuffer(c.out.control)
	c.out.control = nil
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
		if !first && bytes+size > core.ResponseChunkBytesMax {
			break
		}
		first = false
		// Dequeue before writing, because a failed write calls OnClose, which returns all queued
		// batches. These batches are returned after the write, which copies any bytes that the
		// socket does not accept.
		records, head := c.out.pop()
		if records.withdrawn {
			continue
		}
		if b := records.Batches; b != nil {
			b.Next, r.returns[records.Shard] = r.returns[records.Shard], b
		}
		if len(buf)+len(head)+min(size, copyBytesMax) > writeBufferBytes {
			write()
			buf, mark = r.writeBuffer, 0
		}
		buf = append(buf, head...)
		bytes += len(head) + size
		for i := 0; size > 0 && i < len(records.Batches.Slices); i++ {
			slice := records.Batches.Slices[i]
			if size <= copyBytesMax {
				buf = append(buf, slice...)
				continue
			}
			// Make room for three more slices: the copied bytes before this slice, the slice
			// itself, and the copied bytes at the end of the write.
			if len(slices)+3 > core.ResponseSlicesMax {
				write()
			}
			if len(buf) > mark {
				slices = append(slices, buf[mark:len(buf):len(buf)])
				mark = len(buf)
			}
			slices = append(slices, slice)
		}
		r.Stats.FramesSent++
	}
	write()
	clear(r.slices[:])
	for shard, batches := range r.returns {
		r.Return(core.ShardID(shard), batches)
	}
	clear(r.returns)
	if c.out.records.Len() == 0 {
		r.PutBuffer(c.out.heads)
		c.out.heads, c.out.headsSent = nil, 0
	}
	r.Stats.BytesSent += uint64(total)
	c.out.written += int64(total)
	c.out.chunk = total
	c.handleWriteResult(err)
}

// pop dequeues the oldest records. Their head is valid until the next call to Head.
func (o *output) pop() (Records, []byte) {
	records := o.records.Pop()
	o.recordBytes -= records.bytes()
	head := o.heads[o.headsSent : o.headsSent+int(records.head)]
	o.headsSent += int(records.head)
	return records, head
}

// dropOutput discards unwritten output and returns its batches to their shards.
func (c *Conn) dropOutput() {
	c.reactor.PutBuffer(c.out.control)
	c.out.control = nil
	c.dropRecords()
}

// dropRecords discards the queued records.
func (c *Conn) dropRecords() {
	for c.out.records.Len() > 0 {
		records := c.out.records.Pop()
		c.reactor.Return(records.Shard, records.Batches)
	}
	c.reactor.PutBuffer(c.out.heads)
	c.out.heads, c.out.headsSent = nil, 0
	c.out.records = core.ElasticQueue[Records]{}
	c.out.recordBytes = 0
}

// lingerTime is how long an ending connection waits for the client to close.
const lingerTime = int64(2e9)

// End closes the connection after its frames without records have been sent. The only further call
// to the session is OnClose.
func (c *Conn) End() {
	if c.state != connOpen {
		return
	}
	c.dropRecords()
	c.state = connEnding
	c.endedAt = c.reactor.uptime
	c.markDirty()
}

// halfCloser is a connection that can shut down its write side.
type halfCloser interface {
	CloseWrite()
}

// halfClose shuts down the write side once the socket has accepted all output.
func (c *Conn) halfClose() {
	if c.halfClosed || len(c.out.control) > 0 || c.socket.Buffered() > 0 {
		return
	}
	c.halfClosed = true
	if s, ok := c.socket.(halfCloser); ok {
		s.CloseWrite()
	}
}
