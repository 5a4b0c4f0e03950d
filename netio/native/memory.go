package native

import (
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// A large request reserves memory in two steps: for its bytes before they are read, and for its
// items before they are decoded. It keeps the reservation until it is answered.

const (
	// smallPayloadBytesMax is the size up to which a request reserves nothing, so heartbeats and
	// fetches always pass. Flow-control windows bound those requests.
	smallPayloadBytesMax = 4 << 10

	// payloadCopies covers the buffer that collects a payload, and the decoded strings.
	payloadCopies = 3
	// itemBytes covers a list element, its request to a shard, and its part of the response.
	itemBytes = 512
)

// reservePayload returns false if it has refused the request.
func (s *session) reservePayload(h *proto.FrameHeader) bool {
	size := h.PayloadBytes()
	// Unauthenticated clients have their own small limit, and must not use up the budget.
	if size <= smallPayloadBytesMax || h.Command == proto.CommandProduce || !s.conn.LoggedIn() ||
		h.Command == proto.CommandAuth && size <= netio.LoginBytesMax {
		return true
	}
	if !s.reserve(payloadCopies * size) {
		s.in.skip()
		return false
	}
	return true
}

// reserve adds to the reservation of the request that is being read, or refuses the request.
func (s *session) reserve(bytes int) bool {
	if !s.conn.CanReserve(bytes) {
		s.refuseUnread(netio.ErrOverloaded)
		return false
	}
	s.conn.Reserve(&s.in.memory, bytes)
	return true
}

func (s *session) refuseUnread(e *proto.Error) {
	h := &s.in.header
	s.reactor.Release(&s.in.memory)
	if rules[h.Command&0x7f].window {
		s.endPending(h.RequestID)
	}
	s.fail(h.RequestID, e)
}

// serve handles a complete payload, if there is memory for its items.
func (s *session) serve(p []byte) {
	in := &s.in
	if in.memory.Bytes() == 0 {
		s.handle(p)
		return
	}
	h := in.header
	limit := (s.reactor.ReservationMax() - in.memory.Bytes()) / itemBytes
	items := proto.CountItems(h.Command, p, limit)
	if items > limit {
		e := proto.CodeInvalidRequest.Errorf(
			"the request has more than %d items, which is the limit for this broker's memory: split it into several requests, or raise memory.limit",
			limit)
		e.Limit = uint64(limit)
		s.refuseUnread(e)
		return
	}
	if !s.reserve(items * itemBytes) {
		return
	}
	s.handle(p)
	if s.state == stateEnded || !rules[h.Command&0x7f].window || s.pendings.find(h.RequestID) == nil {
		s.reactor.Release(&in.memory)
		return
	}
	if s.reserved == nil {
		s.reserved = make(map[uint64]*netio.Reservation)
	}
	s.reserved[h.RequestID], in.memory = new(in.memory), netio.Reservation{}
}

// release frees the memory of a request that has been answered.
func (s *session) release(id uint64) {
	if memory := s.reserved[id]; memory != nil {
		s.reactor.Release(memory)
		delete(s.reserved, id)
	}
}
