package link

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

// For any input, split in any way, a session either accepts it or closes. It never panics, buffers
// no more than the credit allows, and delivers nothing before HELLO.
func FuzzReceive(f *testing.F) {
	hello := AppendHello(nil, &testSelf(1).Hello)
	for _, frame := range readVectors(f) {
		f.Add(frame, uint16(7))
		f.Add(append(bytes.Clone(hello), frame...), uint16(100))
	}
	f.Fuzz(func(t *testing.T, b []byte, piece uint16) {
		conn, owner, self := &testConn{}, &testOwner{}, testSelf(2)
		s := self.Accept(conn, owner)
		for rest := b; len(rest) > 0; {
			n := min(int(piece)+1, len(rest))
			s.Receive(rest[:n])
			rest = rest[n:]
		}
		if len(owner.batches)+len(owner.messages)+owner.pings > 0 && owner.opened == 0 {
			t.Error("something was handed over before HELLO")
		}
		if conn.closed != (len(owner.closed) == 1) || conn.closed == (s.state != stateClosed) {
			t.Errorf("closed %v, told %v, state %d", conn.closed, owner.closed, s.state)
		}
		if len(s.inbound) > 0 && s.inbound[0].InFlight() > uint64(self.Hello.Credit) &&
			len(owner.batches)+len(owner.messages) > 1 {
			t.Errorf("%d bytes were taken", s.inbound[0].InFlight())
		}
	})
}

// FuzzFrame is like FuzzReceive, but sends one frame with valid checksums to reach the parsers.
func FuzzFrame(f *testing.F) {
	hello := AppendHello(nil, &testSelf(1).Hello)
	for _, frame := range readVectors(f) {
		h, _ := DecodeHeader(frame)
		f.Add(byte(h.Kind), frame[HeaderBytes:HeaderBytes+h.HeadBytes],
			frame[HeaderBytes+h.HeadBytes:], h.Kind == KindHello)
	}
	f.Fuzz(func(t *testing.T, kind byte, head, body []byte, first bool) {
		if int(kind) >= len(kinds) || len(head) < kinds[kind].headMin ||
			len(head) > kinds[kind].headMax || len(body) > kinds[kind].bodyMax {
			return
		}
		conn, owner, self := &testConn{}, &testOwner{}, testSelf(2)
		s := self.Accept(conn, owner)
		if !first {
			s.Receive(hello)
		}
		if Kind(kind) == KindMessage {
			binary.BigEndian.PutUint32(head[6:], proto.CRC(body))
		}
		b, start := begin(nil)
		s.Receive(append(finish(append(b, head...), start, Kind(kind), len(body)), body...))
		if conn.closed != (len(owner.closed) == 1) {
			t.Errorf("closed %v, told %v", conn.closed, owner.closed)
		}
		if len(owner.batches) == 1 && !bytes.Equal(owner.frames, body) {
			t.Error("the frames of a batch have changed")
		}
	})
}
