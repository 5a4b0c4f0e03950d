package link

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
)

// input assembles an incoming frame: first its head, then its body in the owner's memory.
type input struct {
	head   []byte // header and head received so far; reused
	header Header // valid once head has HeaderBytes

	// The body buffer holds a batch or message, including its head. Only body[:filled] has been
	// received so far.
	body    []byte
	filled  int
	to      core.ShardID
	batch   Batch // passed by pointer to avoid an allocation
	message Message
}

// Receive consumes received bytes, which need not align with frames. Bytes that were read into ReadBuffer
// are not copied.
func (s *Session) Receive(b []byte) {
	if s.active != nil && len(b) > 0 && s.state == stateOpen && !s.active.Load() {
		s.active.Store(true)
	}
	for len(b) > 0 && s.state != stateClosed {
		s.heard = true
		n, err := 0, error(nil)
		if len(s.ReadBuffer()) > 0 {
			n, err = s.consumeBody(b)
		} else {
			n, err = s.consumeHead(b)
		}
		if b = b[n:]; err != nil {
			s.fail(err)
		}
	}
}

// ReadBuffer returns the buffer for the rest of the current body, and is empty between bodies.
// Reading into it avoids a copy.
func (s *Session) ReadBuffer() []byte { return s.in.body[s.in.filled:] }

// consumeBody consumes bytes of the body and returns how many.
func (s *Session) consumeBody(b []byte) (n int, err error) {
	room := s.ReadBuffer()
	n = min(len(room), len(b))
	if &room[0] != &b[0] {
		copy(room, b)
	}
	if s.in.filled += n; s.in.filled == len(s.in.body) {
		err = s.bodyReceived()
	}
	return n, err
}

// consumeHead consumes bytes of the header and then of the head.
func (s *Session) consumeHead(b []byte) (n int, err error) {
	in := &s.in
	want := HeaderBytes
	if len(in.head) >= HeaderBytes {
		want += in.header.HeadBytes
	}
	n = min(want-len(in.head), len(b))
	in.head = append(in.head, b[:n]...)
	switch {
	case len(in.head) < want:
	case want == HeaderBytes:
		if in.header, err = DecodeHeader(in.head); err == nil {
			err = s.expects(in.header.Kind)
		}
	default:
		err = s.headReceived()
	}
	return n, err
}

// headReceived handles a complete head, and gets a buffer for the body if there is one.
func (s *Session) headReceived() error {
	in := &s.in
	if err := checkHead(in.head); err != nil {
		return err
	}
	head := in.head[HeaderBytes:]
	in.head = in.head[:0]
	from := s.shard
	switch in.header.Kind {
	case KindBatch:
		in.to = batchTo(head)
	case KindMessage:
		from, in.to = messageShards(head)
	default:
		return s.received(in.header.Kind, head)
	}
	if !s.maySend(!s.dialed, from, s.peer.Shards) {
		return fmt.Errorf("%w: a MESSAGE from shard %d arrived on the link of shard %d", ErrProtocol, from,
			s.shard)
	}
	if int(in.to) >= s.self.Hello.Shards {
		return fmt.Errorf("%w: a %s is for shard %d, but this node has %d shards", ErrProtocol, kinds[in.header.Kind].name,
			in.to, s.self.Hello.Shards)
	}
	if !s.inbound[s.sender(!s.dialed, from)].Take(in.header.FrameBytes()) {
		return fmt.Errorf("%w: the other node exceeded its flow-control window with a %s frame of %d bytes", ErrProtocol,
			kinds[in.header.Kind].name, in.header.FrameBytes())
	}
	body := s.owner.Allocate(s, in.to, len(head), in.header.BodyBytes)
	if body == nil {
		return &Rejection{Reason: ReasonMemory,
			Text: fmt.Sprintf("node %d does not have enough memory to receive %d bytes", s.self.Hello.Node,
				in.header.FrameBytes())}
	}
	core.Assert(len(body) == len(head)+in.header.BodyBytes, "a frame's buffer must match the frame's size")
	in.body, in.filled = body, copy(body, head)
	if in.filled == len(body) {
		return s.bodyReceived()
	}
	return nil
}

// bodyReceived delivers a complete batch or message to the owner.
func (s *Session) bodyReceived() (err error) {
	in := &s.in
	payload := in.body
	in.body, in.filled = nil, 0
	if in.header.Kind == KindBatch {
		if in.batch, err = decodeBatch(in.header, payload); err == nil {
			s.owner.Batch(s, &in.batch)
		}
		return err
	}
	if in.message, err = decodeMessage(in.header, payload, s.peer.Node,
		s.self.Hello.Node); err == nil {
		s.owner.Message(s, &in.message)
	}
	return err
}
