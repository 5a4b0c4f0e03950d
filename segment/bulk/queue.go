package bulk

import (
	"math"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Class is a kind of bulk work. The classes that have work waiting share the disk by weight.
type Class uint8

const (
	// Write is for segment writes, which producers may be waiting for.
	Write Class = iota
	// Read is for consumers and replicas that read from disk.
	Read
	// Maintenance is for work that nobody is waiting for.
	Maintenance
)

// costs is what one byte costs each class. The weights are the inverse: 4 to 2 to 1.
var costs = [...]int64{Write: 1, Read: 2, Maintenance: 4}

// pieceBytesShared is the usual size of a piece when chains share the window.
const pieceBytesShared = 256 << 10

// writeNanosMax is how long a chain of writes may take before the window is ignored for all writes.
// A transfer that hangs could otherwise block the writes of every other log, and a long backlog could
// make a cluster node report its disk as stalled.
const writeNanosMax = int64(500 * time.Millisecond)

// Queue holds a shard's bulk I/O until there is room for it in the window. It keeps the contract of
// core.Disk: a chain's operations run in order, each completes once, and a failure cancels the
// rest.
//
// The queue is bounded by its callers: each log has one chain of writes at a time, and the store
// limits its reads. Whenever a chain is waiting, the shard has an operation at the disk, so the
// queue needs no timer.
type Queue struct {
	device *Device
	disk   core.Disk
	clock  core.Clock

	window   window
	inFlight int64 // bytes
	classes  [len(costs)]class
	waiting  int   // chains in the classes
	served   int64 // the used field of the class that was served last, before it was charged
	spare    []*chain
}

// class holds the waiting chains of one Class.
type class struct {
	started core.Queue[*chain] // these go first, so that chains finish in order
	fresh   core.Queue[*chain]
	used    int64 // cost of the bytes submitted
}

// list returns the list that starts with the class's next chain, or nil if no chain is waiting.
func (k *class) list() *core.Queue[*chain] {
	switch {
	case k.started.Len() > 0:
		return &k.started
	case k.fresh.Len() > 0:
		return &k.fresh
	}
	return nil
}

// NewQueue returns a shard's queue for a disk on the device.
func NewQueue(device *Device, disk core.Disk, clock core.Clock) *Queue {
	return &Queue{device: device, disk: disk, clock: clock, window: window{bytes: windowMin}}
}

// Submit is like core.Disk.Submit, for a chain of operations on open files.
func (q *Queue) Submit(kind Class, op *core.DiskOp) bool {
	if transferBytes(op, 0) < windowMin || q.waiting == 0 && !q.device.Limited(q.clock.Monotonic()) {
		return q.disk.Submit(op)
	}
	var c *chain
	if n := len(q.spare); n > 0 {
		c, q.spare = q.spare[n-1], q.spare[:n-1]
	} else {
		c = &chain{queue: q}
	}
	c.class, c.op, c.done, c.queuedAt = kind, op, 0, q.clock.Monotonic()
	k := &q.classes[kind]
	k.used = max(k.used, q.served) // a class cannot save up its share while it is idle
	k.fresh.Push(c)
	q.waiting++
	q.Flush()
	return true
}

// Flush submits waiting work while the window has room. The shard calls it once per turn.
func (q *Queue) Flush() {
	if q.waiting == 0 {
		return
	}
	now := q.clock.Monotonic()
	if writes := q.classes[Write].list(); writes != nil && now-(*writes.Front()).queuedAt >= writeNanosMax {
		q.ReleaseWrites()
	}
	limit, probing := int64(math.MaxInt64), false
	if q.device.Limited(now) {
		limit, probing = q.window.limit(now)
	}
	for q.waiting > 0 {
		k := q.next()
		c := *k.list().Front()
		left := transferBytes(c.op, c.done)
		bytes := q.pieceBytes(left, limit)
		if bytes == 0 && isTransfer(c.op) {
			return
		}
		bytes = c.preparePiece(bytes)
		if !q.disk.Submit(&c.piece[0]) {
			return
		}
		k.list().Pop()
		q.waiting--
		q.inFlight += bytes
		q.served = k.used
		k.used += bytes * costs[c.class]
		c.transfer = transfer{bytes: bytes, submittedAt: now, probing: probing,
			full: q.waiting > 0 || bytes < left}
	}
}

// ReleaseWrites submits the waiting chains of the Write class without regard to the window. These
// pieces don't occupy the window, and their latency doesn't change it.
func (q *Queue) ReleaseWrites() {
	k := &q.classes[Write]
	for list := k.list(); list != nil; list = k.list() {
		c := *list.Front()
		c.preparePiece(math.MaxInt64)
		if !q.disk.Submit(&c.piece[0]) {
			return
		}
		list.Pop()
		q.waiting--
		c.transfer = transfer{}
	}
}

// pieceBytes returns how much to submit of a chain that has some bytes left, or 0 if it must wait.
func (q *Queue) pieceBytes(left, limit int64) int64 {
	want := left
	// Several pieces in flight hide the disk's latency better than one that fills the window.
	if share := max(limit/8, pieceBytesShared); left > share+share/2 && (q.waiting > 1 || q.inFlight > 0) {
		want = share
	}
	room := limit - q.inFlight
	if room < min(want, max(limit/2, windowMin)) {
		return 0 // wait for more room instead of cutting the chain into slivers
	}
	return min(want, room) &^ (core.DiskAlignment - 1)
}

// next returns the class whose turn it is.
func (q *Queue) next() (best *class) {
	for i := range q.classes {
		if k := &q.classes[i]; k.list() != nil && (best == nil || k.used < best.used) {
			best = k
		}
	}
	return best
}

// pieceDone frees the window of a chain's piece, and queues the chain again if it has more to do.
func (q *Queue) pieceDone(c *chain) {
	if c.transfer.bytes > 0 {
		q.inFlight -= c.transfer.bytes
		q.window.observe(c.transfer, q.clock.Monotonic(), q.device.delayMax)
	}
	if c.op == nil {
		q.spare = append(q.spare, c)
		return
	}
	q.classes[c.class].started.Push(c)
	q.waiting++
}
