package kafka

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/netio"
)

const (
	// Reading pauses when a connection exceeds exchangesWindow requests in flight, or
	// heldBytesWindow bytes in those requests, not counting batches.
	exchangesWindow = 1024
	heldBytesWindow = 256 << 10

	// Settings.Input limits those bytes per reactor. Each connection can always use heldBytesFree, so
	// that large requests do not block other clients' heartbeats.
	heldBytesFree = 4 << 10
	// heldCopies is a multiplier on the bytes of pending requests. It allows for the spare capacity
	// of their buffers.
	heldCopies = 2

	// entryBytes estimates the memory for one topic or partition in a request.
	entryBytes = 64
)

// applyBackpressure provides the flow control that Kafka's protocol lacks. librdkafka sends
// everything it has, and without idempotence, a batch rejected for overload would be overtaken by
// the next.
//
// A connection is paused only while it has a complete request in flight, whose response resumes it.
func (s *session) applyBackpressure() {
	settings := &s.reactor.settings
	ahead := s.exchanges.Len() > exchangesWindow || s.unacked > settings.WindowBytes ||
		s.exchanges.Len() > 1 && s.held > heldBytesWindow ||
		s.unacked > 0 && s.reactor.unacked > settings.ReactorWindowBytes
	if s.conn.Paused() {
		s.in.begun = s.reactor.Uptime()
	}
	s.conn.Pause(ahead)
}

// addUnacked adds to the batch bytes in flight to shards. bytes is negative for a response.
func (s *session) addUnacked(bytes int) {
	s.unacked += bytes
	s.reactor.unacked += bytes
}

// hold accounts for memory that a request uses until its response. If the budget is exhausted, hold
// closes connections of the principal that holds the most. It returns false if this one is closed.
func (s *session) hold(bytes int) bool {
	if s.held+bytes > heldBytesFree && !s.reactor.canHold(bytes) && !s.ended {
		s.shedHeld(bytes)
	}
	if s.ended {
		return false
	}
	s.releaseHeld(-bytes)
	return true
}

// canHold reports whether the budget for pending requests has room.
func (r *reactor) canHold(bytes int) bool {
	return heldCopies*(r.held+bytes) <= min(r.settings.Input.Max, r.heldLoan.Limit())
}

// shedHeld makes room for bytes by closing connections of principals that hold more than this
// session's principal would. It starts with the principal that holds the most, and with its largest
// connection. If that doesn't make enough room, it closes this connection.
func (s *session) shedHeld(bytes int) {
	const why = "the broker has too many pending requests"
	r, own := s.reactor, s.conn.Principal
	var others []*session
	byPrincipal := map[*netio.Principal]int{own: bytes}
	for each := range r.Sessions() {
		if other, ok := each.(*session); ok && other.held > 0 {
			byPrincipal[other.conn.Principal] += other.held
			if other.conn.Principal != own {
				others = append(others, other)
			}
		}
	}
	slices.SortStableFunc(others, func(a, b *session) int {
		return cmp.Or(cmp.Compare(byPrincipal[b.conn.Principal], byPrincipal[a.conn.Principal]),
			cmp.Compare(b.held, a.held))
	})
	for _, other := range others {
		if p := other.conn.Principal; byPrincipal[p] > byPrincipal[own] {
			byPrincipal[p] -= other.held
			if other.end(why, nil); r.canHold(bytes) {
				return
			}
		}
	}
	s.end(why, nil)
}

// holdFor is like hold, for memory that is released with the exchange x.
func (s *session) holdFor(x *exchange, bytes int) {
	if s.hold(bytes) {
		x.held += bytes
	}
}

func (s *session) releaseHeld(bytes int) {
	s.held -= bytes
	s.reactor.held -= bytes
	s.reactor.heldLoan.Use(heldCopies * s.reactor.held)
}
