package native

import (
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
)

// A large request reserves memory in two steps: for its bytes before they are read, and for its
// items before they are decoded. It keeps the reservation until it is answered. A small request
// reserves memory only for its items, in a budget that large requests can't use up.

const (
	// smallPayloadBytesMax is the size up to which a request is small.
	smallPayloadBytesMax = 4 << 10
	// freeItemsMax is how many items (list elements) a connection's small requests can have in
	// flight without reserving memory. Heartbeats and most fetches are therefore never rejected for
	// memory. While many connections use that allowance, it is only freeItemsMin.
	freeItemsMax = 32
	freeItemsMin = 8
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
	if !s.conn.CanReserve(bytes) {
		s.rejectUnread(netio.ErrOverloaded)
		return false
	}
	s.conn.Reserve(&s.in.memory, bytes)
	return true
}

func (s *session) rejectUnread(e *proto.Error) {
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
		e := proto.CodeInvalidRequest.Errorf(
			"the request has more than %d items, which is the limit for this broker's memory: split it into several requests, or raise memory.limit",
			limit)
		e.Limit = uint64(limit)
		s.rejectUnread(e)
		return
	}
	if !s.reserve(items * itemBytes) {
		return
	}
	s.handle(p)
	if s.state == stateEnded || !rules[h.Command&0x7f].window || s.inFlight.find(h.RequestID) == nil {
		s.reactor.Release(&in.memory)
		return
	}
	if s.reserved == nil {
		s.reserved = make(map[uint64]*netio.Reservation)
	}
	s.reserved[h.RequestID], in.memory = new(in.memory), netio.Reservation{}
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
	items, free := max(0, total-int(entry.items)), freeItemsMax
	if s.reactor.ManyUnreserved() {
		free = freeItemsMin
	}
	if more := max(0, s.smallItems+items-free)*itemBytes - s.small.Bytes(); more > 0 {
		if !s.conn.CanReserveSmall(more) {
			return false
		}
		s.small.Small = true
		s.conn.Reserve(&s.small, more)
	}
	entry.items += uint16(items)
	s.smallItems += items
	s.reactor.SmallRequestBytes += items * itemBytes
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

// releaseSmall frees the memory of a small request that has been answered.
func (s *session) releaseSmall(items int) {
	items = min(items, s.smallItems) // a closed session has released them all
	s.smallItems -= items
	s.reactor.SmallRequestBytes -= items * itemBytes
	if less := min(items*itemBytes, s.small.Bytes()); less > 0 {
		s.reactor.Shrink(&s.small, less)
	}
}

// release frees the memory of a request that has been answered.
func (s *session) release(id uint64) {
	if memory := s.reserved[id]; memory != nil {
		s.reactor.Release(memory)
		delete(s.reserved, id)
	}
}
