package netio

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A reactor has heap memory budgets for requests that have not been answered yet, and for responses
// that clients have not read yet. The native and Kafka protocols share these budgets, and
// core.MemoryPlan sets their sizes.

const (
	// unsentStallMax is how long a client may go without reading before it can be disconnected. It
	// applies while unread responses use more than half of their memory budget.
	unsentStallMax = int64(5 * time.Second)

	// queuedResponseBytesMax is the size of a connection's queued responses, excluding record
	// batches, above which its requests wait.
	queuedResponseBytesMax = 256 << 10
)

// Reservation is memory reserved from a reactor's budget for requests. The zero value holds
// nothing.
type Reservation struct {
	principal *Principal // nil if not authenticated
	bytes     int
	// Small selects the budget for small requests, which large requests can't use up.
	Small bool
}

// requestBudget is a reactor's memory for large or for small requests.
type requestBudget struct {
	max, used int
	loan      core.Loan
}

// budgetOf returns the budget for small or for large requests, and a pointer to the number of bytes
// that the principal has reserved from it.
func (r *Reactor) budgetOf(small bool, p *Principal) (b *requestBudget, byPrincipal *int) {
	if small {
		return &r.small, &p.reservedSmall
	}
	return &r.large, &p.reserved
}

// Bytes returns the size of the reservation.
func (v *Reservation) Bytes() int { return v.bytes }

// ReservationMax is the most that one request, or one principal, can reserve.
func (r *Reactor) ReservationMax() int { return r.large.max / 4 * 3 }

// ListingBytes is what a request reserves if its response can list all partitions or groups. It is within the
// share that every authenticated principal is guaranteed.
func (r *Reactor) ListingBytes() int { return min(r.pool.ListingBytes(), r.large.max/4) }

// Reserved returns the size of all reservations.
func (r *Reactor) Reserved() int { return r.large.used + r.small.used }

// unreserved returns the memory of the small requests that have no reservation.
func (r *Reactor) unreserved() int { return max(0, r.SmallRequestBytes-r.small.used) }

// ManyUnreserved reports whether small requests without a reservation use so much memory that sessions
// should allow fewer of them.
func (r *Reactor) ManyUnreserved() bool { return r.unreserved() > r.small.max/4 }

// Loan lets a protocol's memory budget borrow from the broker's memory pool. The own argument is
// the number of bytes that the budget is guaranteed without borrowing.
func (r *Reactor) Loan(own int) core.Loan { return r.pool.Loan(own) }

// CanReserve reports whether the budget for large requests and the principal's share of it have room.
func (c *Conn) CanReserve(bytes int) bool { return c.canReserve(false, bytes) }

// CanOverdraw reports whether a large request is small enough to be served although the memory pool is
// empty. The caller must allow only one such request at a time.
func (c *Conn) CanOverdraw(bytes int) bool {
	r := c.reactor
	return bytes <= r.ReservationMax()/2 && r.large.used+bytes <= r.ReservationMax()
}

// CanReserveSmall is CanReserve for the budget for small requests.
func (c *Conn) CanReserveSmall(bytes int) bool { return c.canReserve(true, bytes) }

// canReserve reports whether the connection may reserve the given number of bytes.
//
// An authenticated principal can always use up to a quarter of the budget if the budget has room,
// even when the broker's memory pool, from which the budget borrows, is empty. That overcommits the
// pool. If unread responses are holding the pool's memory, limitUnsent then frees it. An
// administrator gets its quarter even if the budget itself is full.
func (c *Conn) canReserve(small bool, bytes int) bool {
	p := c.Principal
	b, byPrincipal := c.reactor.budgetOf(small, p)
	if p.identity != nil && *byPrincipal+bytes <= b.max/4 &&
		(b.used+bytes <= b.max || p.permissions.IsAdmin()) {
		return true
	}
	limit := min(b.max, b.loan.Limit())
	return b.used+bytes <= limit && *byPrincipal+bytes <= limit/4*3
}

// Reserve adds to a reservation. Call CanReserve first, unless the memory is already in use.
func (c *Conn) Reserve(v *Reservation, bytes int) {
	if v.bytes == 0 && c.Principal.identity != nil {
		v.principal = c.Principal
	}
	c.reactor.resize(v, bytes)
}

// Shrink returns part of a reservation to its budget.
func (r *Reactor) Shrink(v *Reservation, bytes int) {
	if r.resize(v, -bytes); v.bytes == 0 {
		v.principal = nil
	}
}

// Release returns a reservation to its budget and empties it.
func (r *Reactor) Release(v *Reservation) { r.Shrink(v, v.bytes) }

func (r *Reactor) resize(v *Reservation, bytes int) {
	b, byPrincipal := r.budgetOf(v.Small, cmp.Or(v.principal, Anonymous))
	v.bytes += bytes
	b.used += bytes
	b.loan.Use(b.used)
	if v.principal != nil {
		*byPrincipal += bytes
	}
}

// unsentLimit returns the memory that unread responses can use now.
func (r *Reactor) unsentLimit() int { return min(r.settings.Unsent.Max, r.unsentLoan.Limit()) }

// FlushDue reports whether a session should wait for the next Reactor.Turn before it builds a
// response. One turn can build responses for thousands of connections, but the memory budget for
// unread responses counts them only when the turn ends. Waiting limits that uncounted memory.
func (r *Reactor) FlushDue() bool { return r.unflushed > r.unsentLimit()/8 }

// AwaitDrain reports whether a session should wait for the socket to accept its queued responses
// before it builds another. If so, the session's Resume is called later. Unlike record batches,
// these responses are on the heap, in one buffer that is copied as it grows.
func (c *Conn) AwaitDrain() bool {
	if c.out.headBytes() <= queuedResponseBytesMax {
		return false
	}
	if !c.blocked { // the next flush may write everything, and then unblock would not call Resume
		c.AwaitTurn()
	}
	return true
}

// TooMuchUnread reports whether a session must reject requests until the client has read some responses.
// limitUnsent can't close a connection during its own event, which can have thousands of requests.
func (c *Conn) TooMuchUnread() bool {
	unread := c.unsentBytes() - c.out.chunk
	return unread > queuedResponseBytesMax && (c.Flooded() || unread > c.reactor.unsentLimit()/2)
}

// unsentBytes is the output that the connection keeps on the heap.
func (c *Conn) unsentBytes() int { return c.socket.Buffered() + c.out.headBytes() }

// limitUnsent keeps unread responses within their budget. current is the connection whose event is
// being handled, or nil.
func (r *Reactor) limitUnsent(current *Conn) {
	if r.unsent > r.settings.Unsent.Guaranteed {
		r.shedUnsent(r.unsentLimit(), 0, current)
	}
	r.unsentLoan.Use(r.unsent)
}

// shedUnsent closes connections until unread responses use at most limit bytes. It starts with the
// principal that has the most, and with its client that has read nothing for the longest time. It
// spares clients that have read within stall nanoseconds, and the connection whose event is being
// handled.
func (r *Reactor) shedUnsent(limit int, stall int64, current *Conn) {
	if r.unsent <= limit {
		return
	}
	r.unsent = 0
	var stalled []*Conn
	byPrincipal := map[*Principal]int{}
	for _, c := range r.blocked {
		if c.state == connClosed {
			continue
		}
		c.trackWriteProgress()
		r.unsent += c.unsentBytes()
		byPrincipal[c.Principal] += c.unsentBytes()
		if c != current && r.uptime-c.out.stuckSince >= stall {
			stalled = append(stalled, c)
		}
	}
	slices.SortStableFunc(stalled, func(a, b *Conn) int {
		return cmp.Or(cmp.Compare(byPrincipal[b.Principal], byPrincipal[a.Principal]),
			cmp.Compare(a.out.stuckSince, b.out.stuckSince))
	})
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
