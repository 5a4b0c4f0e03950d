package segment

// cache is the budget of the closed chunks in memory, first in, first out over all
// partitions of the shard. Chunks that the segments hold durably are kept for
// readers until the budget needs them; others are made durable first.
type cache struct {
	oldest, newest *chunk
	bytes          int64 // of closed chunks and of what open tails hold
	tails          int64 // of bytes, what open tails hold
	burst          burst // of bytes, what the budget does not count
	tailNext       int   // where evictOpen goes on in the active logs
	evicting       bool
	shedAt         *chunk // where shed goes on; nil: at the oldest
	readUntil      int64  // monotonic; up to when somebody is said to read
}

const (
	// evictLookMax bounds how many chunks one eviction looks at.
	evictLookMax = 64

	// evictTailsMax bounds the open tails that one eviction sends to their segments.
	evictTailsMax = 8

	// tailsLeast is what open tails may hold however small the budget is.
	tailsLeast = 8 << 20

	// unreadBytes is how much of the budget is used while nobody reads: enough for who
	// begins at the newest records. Memory that no reader asks for would be touched for
	// nothing, and where the kernel, or a hypervisor below it, has to find and clear each
	// page, that costs a producer more than everything else that is done with its bytes.
	unreadBytes = 64 << 20

	// unreadNanos is after how long without a read nobody is said to read.
	unreadNanos = 60e9

	// unreadLookMax bounds how many chunks are looked at to keep to unreadBytes.
	unreadLookMax = 8

	// relieveBytes is how much one relief gives up. A block of memory can serve another
	// size only when all of its slabs are home, so it is several blocks.
	relieveBytes = 16 << 20
)

// add takes a chunk that was closed. Open ones are not in the list: those of
// partitions that seldom write would gather at its old end, and evict, which looks
// at few, would never get past them.
func (k *cache) add(c *chunk, bytes int64) {
	c.charged = bytes
	k.bytes += bytes
	c.older = k.newest
	if k.newest != nil {
		k.newest.newer = c
	} else {
		k.oldest = c
	}
	k.newest = c
}

// read takes note that somebody reads.
func (k *cache) read(now int64) { k.readUntil = now + unreadNanos }

// remove forgets a chunk; one that is open was never added.
func (k *cache) remove(c *chunk) {
	k.burst.remove(c)
	k.bytes -= c.charged
	c.charged = 0
	if k.shedAt == c {
		k.shedAt = c.newer
	}
	if c.older != nil {
		c.older.newer = c.newer
	} else if k.oldest == c {
		k.oldest = c.newer
	}
	if c.newer != nil {
		c.newer.older = c.older
	} else if k.newest == c {
		k.newest = c.older
	}
	c.older, c.newer = nil, nil
}

// budgeted is what counts against the budget.
func (k *cache) budgeted() int64 { return k.bytes - k.burst.held() }

// overfull says that chunks which cannot be given up yet, or open tails, hold twice the
// budget. A few open tails are always allowed: what is appended needs one.
func (k *cache) overfull(budget int64) bool {
	most := 2 * budget
	return k.budgeted()-k.tails > most || k.tails > max(most, tailsLeast)
}

// chargeTail counts the memory that a log's open tail holds: that of thousands of
// quiet partitions is most of what they take.
func (k *cache) chargeTail(l *Log, bytes int64) {
	l.tail.charged += bytes
	k.tails += bytes
	k.bytes += bytes
}
