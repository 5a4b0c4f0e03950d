package kafka

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/netio"
)

const (
	// The broker stops reading from a connection that has more than exchangesWindow requests in
	// flight, or whose requests take more than heldBytesWindow bytes. Record batches do not count
	// toward those bytes.
	exchangesWindow = 1024
	heldBytesWindow = 256 << 10

	// heldCopies is a multiplier on the bytes of pending requests. It allows for the spare capacity
	// of their buffers.
	heldCopies = 2

	// entryBytes estimates the memory for one topic or partition in a request.
	entryBytes = 64
)

// applyBackpressure stops reading from a client that is too far ahead, because Kafka's protocol has
// no flow control. librdkafka, for example, sends everything it has. Rejecting a batch for overload
// instead would reorder messages: without idempotence, the next batch would be stored before the
// retry.
//
// A connection is paused only while it has a complete request in flight. The response to that
// request resumes reading.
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
// drops watches, and then closes connections of the principal that holds the most. It returns false
// if this connection is closed.
func (s *session) hold(bytes int) bool {
	if !s.reactor.Memory.KafkaInput.Essential(heldCopies*(s.held+bytes)) &&
		!s.reactor.canHold(bytes) && !s.ended && !s.reactor.shedWatches(bytes) {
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
	return heldCopies*(r.held+bytes) <= r.Memory.KafkaInput.Limit()
}

// shedWatches makes connections poll instead of watching partitions, until there is memory for another
// pending request of the given size. It reports whether there is.
func (r *reactor) shedWatches(bytes int) bool {
	if input := &r.Memory.KafkaInput; input.Limit() == input.Max { // more room in the pool would not help
		return false
	}
	for each := range r.Sessions {
		if s, ok := each.(*session); ok && (s.watches.memory.Large() || s.fetchSession.memory.Large()) {
			if s.watches.startPolling(); r.canHold(bytes) {
				return true
			}
		}
	}
	return false
}

// shedHeld frees memory for another pending request of the given size, by closing connections. It
// closes only connections of principals that hold more memory than this session's principal would
// with that request. It starts with the largest connection of the principal that holds the most. If
// that doesn't free enough, it closes this connection.
func (s *session) shedHeld(bytes int) {
	const why = "the broker has too many pending requests"
	r, own := s.reactor, s.conn.Principal
	var others []*session
	byPrincipal := map[*netio.Principal]int{own: bytes}
	for each := range r.Sessions {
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
	s.reactor.Memory.KafkaInput.Set(heldCopies * s.reactor.held)
}
