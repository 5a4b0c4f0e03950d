package background

import (
	"math"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// prices is what a unit of cost counts for each class of a Queue. The classes that have work waiting
// share the disk in the inverse ratio.
var prices = [...]int64{Produce: 1, Backlog: 1, Writeback: 1, Read: 2, Zeroing: 4}

// sharedPieceBytes is the usual size of a piece when chains share a large window.
const sharedPieceBytes = 512 << 10

// overdueNanos is the age at which a chain comes under pressure. It is not limited at four times that age,
// so the window never makes a cluster node report its disk as stalled.
const overdueNanos = int64(250 * time.Millisecond)

// overdue returns the pressure of work of some age.
func overdue(nanos int64) Pressure { return Ramp(nanos, overdueNanos, 4*overdueNanos) }

// Queue holds a shard's background I/O until there is room for it in the window. It keeps the contract
// of core.Disk: a chain's operations run in order, each completes once, and a failure cancels the
// rest.
//
// The queue is bounded by its callers: each log has one chain of writes at a time, and the store
// limits its reads.
type Queue struct {
	// Pressure applies to all of the shard's writes. The shard sets it in each turn.
	Pressure Pressure
	// Saturated says that the journals have saturated the disk. The pressure then also widens the window for
	// other shards, because throughput matters more than latency.
	Saturated bool

	scheduler *Scheduler
	disk      core.Disk
	commits   commits
	demand    int64 // its part of Scheduler.demand

	classes [len(prices)]class
	waiting int      // chains in the classes
	served  int64    // the used field of the class that was served last, before it was charged
	next    *chain   // has a piece and a ticket, and waits for the window
	due     int64    // monotonic, when to check the window again
	running []*chain // have a piece at the disk
	spare   []*chain

	pieceDoneAt int64 // monotonic; set with commits.delayed
}

// class holds the waiting chains of one Class.
type class struct {
	started core.Queue[*chain] // these go first, so that chains finish in order
	fresh   core.Queue[*chain]
	used    int64 // price of the pieces submitted
}

func (k *class) len() int { return k.started.Len() + k.fresh.Len() }

func (k *class) pop() *chain {
	if k.started.Len() > 0 {
		return k.started.Pop()
	}
	return k.fresh.Pop()
}

// NewQueue returns a shard's queue.
func (s *Scheduler) NewQueue(disk core.Disk) *Queue { return &Queue{scheduler: s, disk: disk} }

// Submit is like core.Disk.Submit. The pressure applies to this chain alone.
func (q *Queue) Submit(kind Class, pressure Pressure, op *core.DiskOp) bool {
	s, now := q.scheduler, q.scheduler.clock.Monotonic()
	if kind <= Writeback {
		s.written.Add(chainBytes(op))
	}
	if !s.waits(kind, now) {
		s.active[kind].renew(now, activeNanos)
		return q.disk.Submit(op)
	}
	var c *chain
	if n := len(q.spare); n > 0 {
		c, q.spare = q.spare[n-1], q.spare[:n-1]
	} else {
		c = &chain{queue: q}
	}
	c.class, c.pressure, c.op, c.done, c.queuedAt = kind, pressure, op, 0, now
	q.push(c, &q.classes[kind].fresh)
	q.Flush()
	return true
}

func (q *Queue) push(c *chain, list *core.Queue[*chain]) {
	k := &q.classes[c.class]
	k.used = max(k.used, q.served) // a class cannot save up its share while it is idle
	list.Push(c)
	q.waiting++
}

// Waiting returns the number of a class's chains that are not even next in line.
func (q *Queue) Waiting(kind Class) int { return q.classes[kind].len() }

// Promote turns an owner's Writeback chain into one of a producer, because an ack now depends on it.
func (q *Queue) Promote(owner core.DiskOwner, to Class) {
	promote := func(c *chain) bool {
		found := c != nil && c.op.Owner == owner
		if found {
			c.class = to
		}
		return found
	}
	if promote(q.next) || slices.ContainsFunc(q.running, promote) {
		return
	}
	k := &q.classes[Writeback]
	for _, list := range [...]*core.Queue[*chain]{&k.started, &k.fresh} {
		for range list.Len() {
			if c := list.Pop(); promote(c) {
				q.classes[to].started.Push(c)
			} else {
				list.Push(c)
			}
		}
	}
}

// Due returns the monotonic time at which Flush must be called even if no operation completes, or
// math.MaxInt64.
func (q *Queue) Due() int64 {
	if q.next == nil && q.waiting == 0 {
		return math.MaxInt64
	}
	return q.due
}

// Flush submits waiting work while the window has room. The shard calls it once per turn.
func (q *Queue) Flush() {
	q.publishDemand()
	if q.next == nil && q.waiting == 0 {
		return
	}
	s, now := q.scheduler, q.scheduler.clock.Monotonic()
	for q.next != nil || q.waiting > 0 {
		if q.next == nil {
			if q.next = q.prepare(now); q.next == nil {
				return
			}
		}
		c := q.next
		window := q.window(c, now)
		if q.Pressure >= 1 || q.Waiting(Produce) > 0 && !s.Limited(Produce, now) ||
			q.Waiting(Backlog) > 0 && !s.Limited(Backlog, now) {
			window = unlimited // the chains behind this one must not wait
		}
		wait := s.wait(&c.ticket, window, now)
		// Without FUA, a commit is a write and then a flush, and each could wait for another piece.
		if until := q.pieceDoneAt + s.delayMax; q.commits.delayed && now < until && window != unlimited {
			wait = max(wait, until-now)
		}
		if wait == 0 && c.bytes > window+window/4 { // the window has shrunk
			c.preparePiece(s.pieceBytes(c.bytesLeft(), window), true)
		}
		if wait > 0 || !q.disk.Submit(&c.piece[0]) {
			if wait == 0 || len(q.running) > 0 { // a completion will start a turn
				wait = waitNanosMax
			}
			q.due = now + wait
			return
		}
		c.startedAs, c.startedAt = c.class, now
		s.working[c.class].Add(1)
		q.running, q.next = append(q.running, c), nil
	}
}

func (q *Queue) window(c *chain, now int64) int64 {
	p, others := max(c.pressure, overdue(now-c.queuedAt)), int64(0)
	if c.class != Read {
		p, others = max(p, q.Pressure), q.scheduler.demand.Load()-q.demand
	}
	return q.scheduler.windowFor(c.class, p, others, now)
}

// prepare takes the chain whose turn it is, and gets its next piece in line. It returns nil if all
// waiting chains have to rest.
func (q *Queue) prepare(now int64) *chain {
	var k *class
	for i := range q.classes {
		other := &q.classes[i]
		if rest := q.scheduler.rest(Class(i), now); rest > 0 && q.Pressure < 1 {
			q.due = now + rest
		} else if other.len() > 0 && (k == nil || other.used < k.used) {
			k = other
		}
	}
	if k == nil {
		return nil
	}
	s, c := q.scheduler, k.pop()
	q.waiting--
	window := q.window(c, now)
	cost := c.preparePiece(s.pieceBytes(c.bytesLeft(), window), window != unlimited)
	c.ticket = s.take(cost, now)
	q.served = k.used
	k.used += cost * prices[c.class]
	return c
}

// pieceBytes returns the size of the next piece of a transfer. The pieces are of equal size, and may
// be a little too large rather than leave a sliver.
func (s *Scheduler) pieceBytes(left, window int64) int64 {
	// Several pieces in flight hide the disk's latency better than one that fills the window.
	if window > sharedPieceBytes && !unpack(s.line.Load()).empty() {
		window = max(window/4, sharedPieceBytes)
	}
	if left <= window+window/4 {
		return left
	}
	if 2*window >= s.window.Load() {
		s.noteFull()
	}
	pieces := (left-window/4-1)/window + 1
	return (left/pieces + core.DiskAlignment - 1) &^ (core.DiskAlignment - 1)
}

// pieceDone frees the window of a chain's piece, and queues the chain again if it has more to do.
func (q *Queue) pieceDone(c *chain) {
	now := q.scheduler.endWork(c.startedAs)
	if c.class == Read {
		q.scheduler.readEnded(c.bytes, c.startedAt, now)
	}
	q.scheduler.finish(c.ticket)
	i := slices.Index(q.running, c)
	q.running = slices.Delete(q.running, i, i+1)
	if q.commits.inFlight && !q.commits.delayed && len(q.running) == 0 && bulkClasses&(1<<c.class) != 0 {
		q.commits.delayed, q.pieceDoneAt = true, now
	}
	if c.op == nil {
		q.spare = append(q.spare, c)
		return
	}
	q.push(c, &q.classes[c.class].started)
}
