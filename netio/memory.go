package netio

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/proto"
)

// A reactor has two budgets for memory on the heap, which both protocols share: one for large
// requests until they are answered, and one for responses that clients have not read.

const (
	// requestMemoryShare is the part of memory.limit that all reactors have for large requests.
	requestMemoryShare = 8
	requestMemoryMin   = 16 << 20

	// unsentMemoryShare is the part of memory.limit that all reactors have for unread responses.
	unsentMemoryShare = 4
	// unsentStallMax is how long a client may read nothing while that budget is exceeded.
	unsentStallMax = int64(5 * time.Second)

	// queuedResponseBytesMax is the size of a connection's queued responses, excluding record
	// batches, above which its requests wait.
	queuedResponseBytesMax = 256 << 10
)

// Reservation is a request's part of its reactor's memory. The zero value holds nothing.
type Reservation struct {
	principal *Principal // nil without a login
	bytes     int
}

// Bytes returns the size of the reservation.
func (v *Reservation) Bytes() int { return v.bytes }

// ReservationMax is the most that one request, or one principal, can reserve.
func (r *Reactor) ReservationMax() int { return r.settings.RequestMemory / 4 * 3 }

// Reserved returns the size of all reservations.
func (r *Reactor) Reserved() int { return r.reserved }

// CanReserve reports whether the budget and the principal's share of it have room.
func (c *Conn) CanReserve(bytes int) bool {
	r := c.reactor
	return r.reserved+bytes <= r.settings.RequestMemory &&
		c.Principal.reserved+bytes <= r.ReservationMax()
}

// Reserve adds to a reservation. Call CanReserve first, unless the memory is already in use.
func (c *Conn) Reserve(v *Reservation, bytes int) {
	if v.bytes == 0 && c.Principal.identity != nil {
		v.principal = c.Principal
	}
	v.bytes += bytes
	c.reactor.reserved += bytes
	if v.principal != nil {
		v.principal.reserved += bytes
	}
}

// Release returns a reservation to the budget and empties it.
func (r *Reactor) Release(v *Reservation) {
	r.reserved -= v.bytes
	if v.principal != nil {
		v.principal.reserved -= v.bytes
	}
	*v = Reservation{}
}

// FlushDue reports whether a session should wait for the next turn before it builds a response. One
// turn can serve thousands of connections, and their responses count as unread only after it.
func (r *Reactor) FlushDue() bool { return r.unflushed > r.settings.UnsentMemory/4 }

// AwaitDrain reports whether a session should wait for the socket to accept its queued responses
// before it builds another. If so, the session's Room is called later. Unlike record batches, these
// responses are on the heap, in one buffer that is copied as it grows.
func (c *Conn) AwaitDrain() bool {
	if c.out.headBytes() <= queuedResponseBytesMax {
		return false
	}
	if !c.blocked { // the next flush may write everything, and then unblock would not call Room
		c.AwaitTurn()
	}
	return true
}

// unsentBytes is the output that the connection keeps on the heap.
func (c *Conn) unsentBytes() int { return c.socket.Buffered() + c.out.headBytes() }

// shedUnsent closes connections until unread responses use at most limit bytes. It starts with the
// client that has read nothing for the longest time. It spares clients that have read within stall
// nanoseconds, and the connection whose event is being handled.
func (r *Reactor) shedUnsent(limit int, stall int64, current *Conn) {
	if r.unsent <= limit {
		return
	}
	r.unsent = 0
	var stalled []*Conn
	for _, c := range r.blocked {
		if c.state == connClosed {
			continue
		}
		c.watch()
		r.unsent += c.unsentBytes()
		if c != current && r.awake-c.out.stuckSince >= stall {
			stalled = append(stalled, c)
		}
	}
	slices.SortStableFunc(stalled,
		func(a, b *Conn) int { return cmp.Compare(a.out.stuckSince, b.out.stuckSince) })
	for _, c := range stalled {
		if r.unsent <= limit {
			return
		}
		if c.state != connClosed {
			r.unsent -= c.unsentBytes()
			r.Stats.Fail(proto.CodeSlowConsumer)
			c.socket.Close()
		}
	}
}
