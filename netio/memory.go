package netio

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/proto"
)

// A reactor has heap memory budgets for requests that have not been answered yet, and for responses
// that clients have not read yet. The native and Kafka protocols share these budgets, and
// package memory has their rules.

const (
	// unsentStallMax is how long a client may go without reading before it can be disconnected. It
	// applies while unread responses use more than half of their memory budget, and while readers wait for
	// a shard's memory. A shutdown waits no longer for such a client either.
	unsentStallMax = int64(5 * time.Second)

	// queuedResponseBytesMax is the size of a connection's queued responses, excluding record
	// batches, above which its requests wait.
	queuedResponseBytesMax = 256 << 10
)

// Budgets are a reactor's memory budgets.
type Budgets struct {
	Requests, SmallRequests, Subscriptions, KafkaInput, KafkaWatches, Unsent memory.Budget

	connections memory.Budget
	pool        *memory.Pool
}

func newBudgets(p *memory.Pool) Budgets {
	return Budgets{
		Requests:      p.Budget(memory.Requests),
		SmallRequests: p.Budget(memory.SmallRequests),
		Subscriptions: p.Budget(memory.Subscriptions),
		KafkaInput:    p.Budget(memory.KafkaInput),
		KafkaWatches:  p.Budget(memory.KafkaWatches),
		Unsent:        p.Budget(memory.Unsent),
		connections:   p.Budget(memory.Connections),
		pool:          p,
	}
}

// ReservationMax is the most that one request, or one principal, can reserve.
func (r *Reactor) ReservationMax() int { return r.Memory.Requests.ReservationMax() }

// ListingBytes is what a request reserves if its response can list all partitions or groups.
func (r *Reactor) ListingBytes() int {
	return min(r.Memory.pool.ListingBytes(), r.Memory.Requests.EstimateMax())
}

// Reserved returns the size of all reservations for requests and subscriptions.
func (r *Reactor) Reserved() int {
	return r.Memory.Requests.Used() + r.Memory.SmallRequests.Used() + r.Memory.Subscriptions.Used()
}

// MemoryPrincipal returns the principal that pays for the connection's reservations.
func (c *Conn) MemoryPrincipal() memory.Principal {
	if p := c.Principal; p.identity != nil {
		return memory.Principal{Account: &p.memory, Admin: p.permissions.IsAdmin()}
	}
	return memory.Principal{}
}

// Reserve reserves memory for the connection. It looks up permissions only for a large amount.
func (c *Conn) Reserve(b *memory.Budget, r *memory.Reservation, bytes int) bool {
	return b.ReserveSmall(r, bytes) || b.ReserveLarge(r, c.MemoryPrincipal(), bytes)
}

// FlushDue reports whether a session should wait for the next Reactor.Turn before it builds a
// response. One turn can build responses for thousands of connections, but the memory budget for
// unread responses counts them only when the turn ends. Waiting limits that uncounted memory.
func (r *Reactor) FlushDue() bool { return r.unflushed > r.Memory.Unsent.Limit()/8 }

// HasRoomToSend reports whether the budget for unread responses has room for more bytes.
func (r *Reactor) HasRoomToSend(bytes int) bool {
	return r.unsent+r.unflushed+bytes <= r.Memory.Unsent.Limit()
}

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
	return unread > queuedResponseBytesMax && (c.Flooded() || unread > c.reactor.Memory.Unsent.Limit()/2)
}

// unsentBytes is the output that the connection keeps on the heap.
func (c *Conn) unsentBytes() int { return c.socket.Buffered() + c.out.headBytes() }

// limitUnsent keeps unread responses within their budget. current is the connection whose event is
// being handled, or nil.
func (r *Reactor) limitUnsent(current *Conn) {
	if r.unsent > r.Memory.Unsent.Guaranteed {
		r.shedUnsent(r.Memory.Unsent.Limit(), 0, current)
	}
	r.Memory.Unsent.Set(r.unsent)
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

// findShortShards notes which shards have readers that wait for memory.
func (r *Reactor) findShortShards() {
	r.shortShards = 0
	for shard, link := range r.links {
		if link.ReadersWaiting.Load() {
			r.shortShards |= 1 << shard
		}
	}
}

// MustReturn reports whether a shard needs its batches back from a client that has not taken them since an Uptime.
func (r *Reactor) MustReturn(shard core.ShardID, since int64) bool {
	return r.shortShards&(1<<shard) != 0 && r.uptime-since >= unsentStallMax
}

// blocksReaders reports whether a connection with a stuck socket has queued batches that it must return.
func (c *Conn) blocksReaders() bool {
	if c.reactor.shortShards == 0 {
		return false
	}
	for i := range c.out.records.Len() {
		if records := c.out.records.At(i); records.Batches != nil && c.reactor.MustReturn(records.Shard, c.out.stuckSince) {
			return true
		}
	}
	return false
}
