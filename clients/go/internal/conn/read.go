package conn

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// readBufferBytes is the size of the read buffer. Payloads that fit are passed on in place.
const readBufferBytes = 64 << 10

// progressReader records the arrival of each piece of a frame, so that a slow link is not
// mistaken for a dead one.
type progressReader struct {
	conn      *Conn
	inPayload bool // of a response or push
}

func (r *progressReader) Read(b []byte) (int, error) {
	n, err := r.conn.net.Read(b)
	r.conn.downloading.Store(true)
	if r.inPayload {
		r.conn.activity.Add(1)
	}
	return n, err
}

// read reads frames until the connection ends, and returns the reason.
func (c *Conn) read() error {
	source := &progressReader{conn: c}
	in := bufio.NewReaderSize(source, readBufferBytes)
	lengthMax := max(c.Hello.Limits.FrameBytesMax, frameBytesMin)
	for {
		head, err := in.Peek(proto.FrameHeaderBytes)
		if err != nil {
			return c.disconnected(err)
		}
		h, _, err := proto.DecodeFrameHeader(head, lengthMax)
		if err != nil {
			return c.disconnected(err)
		}
		if h.Answer {
			c.activity.Add(1) // broker-initiated frames don't prove that it hears us
		}
		in.Discard(proto.FrameHeaderBytes)
		source.inPayload = h.Answer
		if err := c.readFrame(in, h); err != nil {
			return err
		}
		source.inPayload = false
		c.downloading.Store(false)
		c.traffic.Add(int64(h.PayloadBytes()))
	}
}

// readFrame reads one payload and dispatches it.
func (c *Conn) readFrame(in *bufio.Reader, h proto.FrameHeader) error {
	n := h.PayloadBytes()
	push := h.Answer && (h.Command == proto.CommandDeliver || h.Command == proto.CommandLeased)
	var request *Request
	var handler pushHandler
	if h.Answer && h.RequestID != 0 {
		c.mu.Lock()
		if push {
			handler = c.pushes[h.RequestID]
		} else if request = c.pending[h.RequestID]; request != nil {
			handler.buffer = request.Buffer
		}
		c.mu.Unlock()
	}
	var payload []byte
	lent := n <= readBufferBytes && !push && (request == nil || !request.Keep)
	var err error
	if lent {
		payload, err = in.Peek(n)
	} else {
		if handler.buffer != nil {
			payload = handler.buffer(n)
		} else {
			payload = make([]byte, n)
		}
		_, err = io.ReadFull(in, payload)
	}
	if err != nil {
		return c.disconnected(err)
	}
	switch {
	case push:
		if handler.receive != nil {
			handler.receive(payload)
		}
	case h.Answer:
		err = c.onResponse(h, request, payload)
	default:
		err = c.asked(h, payload)
	}
	if lent {
		in.Discard(n)
	}
	return err
}

// onResponse passes a response to its request.
func (c *Conn) onResponse(h proto.FrameHeader, r *Request, payload []byte) error {
	var rejection error
	if h.Command == proto.CommandError {
		e := new(proto.Error)
		if err := e.Decode(payload); err != nil {
			return c.disconnected(err)
		}
		rejection = e
		if h.RequestID == 0 {
			switch e.Code {
			case proto.CodeFrameTooLarge, proto.CodeHandshakeRequired, proto.CodeWindowExceeded:
				// These codes aren't retriable, but the requests in flight can succeed on a new connection.
				return c.disconnected(e)
			}
			return c.dismissed(e)
		}
	}
	if r == nil {
		if h.Command == proto.CommandPing {
			c.mu.Lock()
			c.pinged = false
			c.mu.Unlock()
			return nil
		}
		if rejection != nil {
			// The broker rejected a CREDIT, which has no waiter. That is harmless if the
			// subscription has ended. Any other rejection loses credit and would stall the
			// subscription forever, so reconnect.
			if !errors.Is(rejection, proto.CodeUnknownSubscription) {
				return c.disconnected(rejection)
			}
			return nil
		}
		return c.disconnected(fmt.Errorf("unexpected %v response with request ID %d",
			h.Command, h.RequestID))
	}
	command := r.Message.Command()
	if rejection == nil && (h.Command != command || h.Version != command.Version()) {
		return c.disconnected(fmt.Errorf("request %d was %v version %d, but the response is %v version %d",
			h.RequestID, command, command.Version(), h.Command, h.Version))
	}
	more := r.Done(payload, rejection) && rejection == nil
	c.mu.Lock()
	defer c.mu.Unlock()
	if more {
		r.deadline = time.Now().Add(c.options.RequestTimeout)
		return nil
	}
	delete(c.pending, h.RequestID)
	if rejection != nil {
		delete(c.pushes, h.RequestID)
	}
	if !r.watch {
		c.window.release(r.payloadBytes)
	}
	c.traffic.Add(int64(r.payloadBytes))
	if len(c.waiting) > 0 {
		c.wakeWriter()
	}
	return nil
}

// asked handles the broker-initiated PING and CREDIT. It ignores other commands, which belong to a
// newer protocol version.
func (c *Conn) asked(h proto.FrameHeader, payload []byte) error {
	switch h.Command {
	case proto.CommandPing:
		var ping proto.PingRequest
		if err := ping.Decode(payload); err != nil {
			return c.disconnected(err)
		}
		c.mu.Lock()
		// A broker that sends PINGs without reading the responses must not exhaust our memory.
		if len(c.control) < readBufferBytes {
			c.control = proto.AppendFrame(c.control, h.RequestID,
				&proto.PingResponse{Opaque: ping.Opaque})
		}
		c.wakeWriter()
		c.mu.Unlock()
	case proto.CommandCredit:
		var credit proto.CreditPush
		if err := credit.Decode(payload); err != nil {
			return c.disconnected(err)
		}
		c.activity.Add(1)
		c.uploading.Store(true)
		c.mu.Lock()
		c.window.bytesMax, c.window.requestsMax = credit.WindowBytes, credit.WindowRequests
		c.wakeWriter()
		c.mu.Unlock()
	}
	return nil
}
