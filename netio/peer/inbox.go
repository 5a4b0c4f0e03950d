package peer

import (
	"sync"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// backlogMax limits the packets queued for a stalled shard. Flow control credit limits only their
// bytes, so by itself it would allow far more packets if they are small.
const backlogMax = 1 << 15

// inbox is the producer's end of a shard's Received ring and of its arena. Between nodes with equal
// shard counts, only the shard's own link thread delivers batches, so the locks are uncontended.
// Otherwise any link may carry batches for any shard. The shard takes neither lock.
type inbox struct {
	link *mail.NodesLink
	ring sync.Mutex
	// memory is a separate lock because allocating may take a system call, and the control thread
	// must not wait for that.
	memory sync.Mutex
	_      [104]byte // keeps the locks of different shards in different cache lines
}

// put adds a packet for the next flush.
func (in *inbox) put(p mail.Packet) {
	in.ring.Lock()
	in.link.Received.Put(p)
	in.ring.Unlock()
}

// backlog returns how many packets are waiting for room in the ring.
func (in *inbox) backlog() int {
	in.ring.Lock()
	defer in.ring.Unlock()
	return in.link.Received.Backlog()
}

// flush publishes the packets of all threads, and reports whether the shard must be woken.
func (in *inbox) flush() bool {
	in.ring.Lock()
	defer in.ring.Unlock()
	return in.link.Received.Flush()
}

// allocate gets memory from the shard's arena, or from the heap if the arena is full. The arena is
// smaller than the total flow control credit of all links. That is normally enough, because a shard
// frees the memory in its next turn, long before it returns the credit to the sender.
func (in *inbox) allocate(bytes int) ([]byte, *core.Slab) {
	in.memory.Lock()
	slab := in.link.Arena.Get(bytes)
	in.memory.Unlock()
	if slab == nil {
		return make([]byte, bytes), nil
	}
	return slab.Bytes[:bytes], slab
}

// discard frees a slab that the shard never got.
func (in *inbox) discard(slab *core.Slab) {
	in.memory.Lock()
	defer in.memory.Unlock()
	in.link.Arena.Discard(slab)
}
