package native

import (
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// A large request reserves memory in two steps: for its bytes before they are read, and for its
// items before they are decoded. It keeps the reservation until it is answered. A small request
// reserves memory only for its items, in a budget that large requests can't use up.

const (
	// smallPayloadBytesMax is the size up to which a request is small.
	smallPayloadBytesMax = 4 << 10
	// frequentItemBytes is the minimum encoded size of an item in a frequent request, such as FETCH
	// or HEARTBEAT. smallItems uses it to estimate the number of items.
	frequentItemBytes = 12

	// payloadCopies is a multiplier on a payload's size. It allows for the buffer that collects the
	// payload and for the decoded strings.
	payloadCopies = 3
	// itemBytes is the estimated memory for one list element, including its request to a shard and
	// its part of the response.
	itemBytes = 512
	// pageBytesMax is the estimated memory for a full page of a list.
	pageBytesMax = 128 << 10
)

// reservePayload reserves memory for a large request's payload. If there is none, it rejects the
// request and returns false.
func (s *session) reservePayload(h *proto.FrameHeader) bool {
	size := h.PayloadBytes()
	// Unauthenticated clients have their own small limit, and must not use up the budget.
	if size <= smallPayloadBytesMax || carriesBatch(h.Command) || !s.conn.LoggedIn() ||
		h.Command == proto.CommandAuth && size <= netio.LoginBytesMax {
		return true
	}
	if !s.reserve(payloadCopies * size) {
		s.in.skip()
		return false
	}
	return true
}

// reserve adds to the reservation of the request that is being read, or rejects the request.
func (s *session) reserve(bytes int) bool {
	if !s.reactor.Memory.Requests.ReserveLarge(&s.in.memory, s.conn.MemoryPrincipal(), bytes) {
		s.rejectUnread(netio.ErrOverloaded)
		return false
	}
	return true
}

func (s *session) rejectUnread(e *proto.Error) {
	h := &s.in.header
	s.reactor.Memory.Requests.Release(&s.in.memory)
	if rules[h.Command&0x7f].window {
		s.endPending(h.RequestID)
	}
	s.fail(h.RequestID, e)
}

// serve handles a complete payload, if there is memory for its items.
func (s *session) serve(p []byte) {
	in := &s.in
	if rules[in.header.Command&0x7f].window && s.conn.TooMuchUnread() {
		s.rejectUnread(netio.ErrOverloaded)
		return
	}
	if in.memory.Bytes() == 0 {
		if s.reserveSmall(p) {
			s.handle(p)
		}
		return
	}
	h := in.header
	limit := (s.reactor.ReservationMax() - in.memory.Bytes()) / itemBytes
	items := proto.CountItems(h.Command, p, limit)
	if items > limit {
		s.rejectUnread(netio.LimitError(proto.CodeInvalidRequest, limit,
			"the request has more than %d items, which is the limit for this broker's memory: split it into several requests, or raise memory.limit",
			limit))
		return
	}
	if !s.reserve(items * itemBytes) {
		return
	}
	s.handle(p)
	if s.state == stateEnded || !rules[h.Command&0x7f].window || s.inFlight.find(h.RequestID) == nil {
		s.reactor.Memory.Requests.Release(&in.memory)
		return
	}
	if s.reserved == nil {
		s.reserved = make(map[uint64]*memory.Reservation)
	}
	s.reserved[h.RequestID], in.memory = new(in.memory), memory.Reservation{}
}

// reserveSmall reserves memory for a small request's items. If there is none, it rejects the
// request and returns false.
func (s *session) reserveSmall(p []byte) bool {
	h := &s.in.header
	entry := s.inFlight.find(h.RequestID)
	if entry == nil || !rules[h.Command&0x7f].window || len(p) > smallPayloadBytesMax {
		return true
	}
	items := smallItems(h.Command, p)
	switch h.Command {
	case proto.CommandListGroups, proto.CommandDescribeGroup, proto.CommandDescribeTransactions,
		proto.CommandDescribeReplicas:
		items += min(s.reactor.ListingBytes(), pageBytesMax) / itemBytes
	case proto.CommandExportJobs, proto.CommandExportScheduled:
		items += pageBytesMax / itemBytes
	}
	if !s.reserveItems(entry, items) {
		s.rejectUnread(netio.ErrOverloaded)
		return false
	}
	return true
}

// reserveResults reserves memory for the results of a small request. A large one has paid for its items.
func (s *session) reserveResults(id uint64, count int) bool {
	entry := s.inFlight.find(id)
	return entry == nil || entry.items == 0 || s.reserveItems(entry, min(count, scatterPartsMax))
}

// reserveItems raises a request's number of items to total, and reports whether there is memory for them.
func (s *session) reserveItems(entry *pending, total int) bool {
	items := max(0, total-int(entry.items))
	if !s.conn.Reserve(&s.reactor.Memory.SmallRequests, &s.small, items*itemBytes) {
		return false
	}
	entry.items += uint16(items)
	return true
}

// smallItems returns the number of list elements in a small request, plus one for the request
// itself. For frequent requests it estimates the number from the size, because counting allocates.
func smallItems(command proto.Command, p []byte) int {
	switch command {
	case proto.CommandFetch, proto.CommandSettle, proto.CommandLease, proto.CommandHeartbeat,
		proto.CommandCommitOffset:
		return 1 + len(p)/frequentItemBytes
	}
	return 1 + proto.CountItems(command, p, smallPayloadBytesMax)
}

// release frees the memory of a request that has been answered.
func (s *session) release(id uint64) {
	if r := s.reserved[id]; r != nil {
		s.reactor.Memory.Requests.Release(r)
		delete(s.reserved, id)
	}
}
