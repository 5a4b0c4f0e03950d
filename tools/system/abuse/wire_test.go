package abuse

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/bench/link"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// helloFrame greets a broker.
var helloFrame = proto.AppendFrame(nil, 1,
	&proto.HelloRequest{Magic: proto.Magic, ClientName: "abuse"})

// raw is a connection on which nothing was said.
func (b *broker) raw(t *testing.T) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", b.Address)
	if err != nil {
		t.Fatal(err)
	}
	_ = c.SetDeadline(time.Now().Add(responseWait))
	t.Cleanup(func() { c.Close() })
	return c
}

// dial is a connection that has said HELLO. While the windows of others are still being taken back,
// it tries again.
func (b *broker) dial(t *testing.T) net.Conn {
	t.Helper()
	var c net.Conn
	processtest.Eventually(t, func() error {
		c = b.raw(t)
		write(t, c, helloFrame)
		h, p := nextResponse(t, c)
		if h.Command == proto.CommandHello {
			return nil
		}
		c.Close()
		return rejection(p)
	}, proto.CodeTooManyConnections)
	return c
}

func write(t *testing.T, c net.Conn, b []byte) {
	t.Helper()
	if _, err := c.Write(b); err != nil {
		t.Fatal(err)
	}
}

// nextResponse is the next frame that is no request of the broker.
func nextResponse(t *testing.T, c net.Conn) (proto.FrameHeader, []byte) {
	t.Helper()
	h, p, err := readResponse(c)
	if err != nil {
		t.Fatalf("no answer: %v", err)
	}
	return h, p
}

// responseFrame is a frame that came.
type responseFrame struct {
	header  proto.FrameHeader
	payload []byte
}

// responses are those to the requests [first, next), in whatever order they come.
func responses(t *testing.T, c net.Conn, first, next uint64) map[uint64]responseFrame {
	t.Helper()
	got := map[uint64]responseFrame{}
	for len(got) < int(next-first) {
		if h, p := nextResponse(t, c); h.RequestID >= first && h.RequestID < next {
			got[h.RequestID] = responseFrame{h, p}
		}
	}
	return got
}

// responseTo is the response to one request; others are passed over.
func responseTo(t *testing.T, c net.Conn, id uint64) (proto.FrameHeader, []byte) {
	t.Helper()
	for {
		if h, p := nextResponse(t, c); h.RequestID == id {
			return h, p
		}
	}
}

// readResponse returns the next frame that the broker did not initiate. It replies to keepalive
// PINGs, or the broker would close the connection as idle during a slow request. It ignores the
// PING that confirms a smaller window, whose opaque value is 0.
func readResponse(c net.Conn) (proto.FrameHeader, []byte, error) {
	for {
		h, p, err := link.ReadFrame(c)
		if err != nil || !pushed(h) {
			return h, p, err
		}
		var ping proto.PingRequest
		if h.Command == proto.CommandPing && ping.Decode(p) == nil && ping.Opaque != 0 {
			// If the write fails, the next read reports why.
			_, _ = c.Write(proto.AppendFrame(nil, h.RequestID, &proto.PingResponse{Opaque: ping.Opaque}))
		}
	}
}

// pushed reports whether the broker initiated a frame.
func pushed(h proto.FrameHeader) bool { return !h.Answer && h.RequestID&proto.ServerIDBit != 0 }

// rejection is the ERROR of a payload.
func rejection(p []byte) *proto.Error {
	e := new(proto.Error)
	if err := e.Decode(p); err != nil {
		e.Text = err.Error()
	}
	return e
}

// pingID is above every other request id of these tests.
const pingID = 1 << 40

// ping checks that a connection is still served.
func ping(c net.Conn) error {
	if _, err := c.Write(proto.AppendFrame(nil, pingID,
		&proto.PingRequest{Opaque: 7})); err != nil {
		return err
	}
	for {
		h, _, err := readResponse(c)
		if err != nil || h.RequestID == pingID {
			return err
		}
	}
}

// closed waits until the broker has closed a connection, and returns the last ERROR that it said.
func closed(c net.Conn, within time.Duration) (last *proto.Error, err error) {
	_ = c.SetReadDeadline(time.Now().Add(within))
	for {
		h, p, err := link.ReadFrame(c)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return last, err
		case err != nil:
			return last, nil // closed or reset, whichever came
		case h.Command == proto.CommandError && !pushed(h):
			last = rejection(p)
		}
	}
}

// reset ends a connection as a crash of the client's machine does.
func reset(c net.Conn) {
	_ = c.(*net.TCPConn).SetLinger(0)
	c.Close()
}
