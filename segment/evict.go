package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// enforceBudget evicts chunks that exceed the budget. It runs every turn, because more chunks may
// have become durable.
func (s *tails) enforceBudget() {
	k := &s.cache
	if over := k.budgeted() - s.options.CacheBytes; over > 0 {
		s.evict(over)
		if k.burst.total() > 0 { // a burst can pin the oldest chunks for seconds
			s.evictSealed(k.budgeted() - s.options.CacheBytes)
		}
		return
	}
	if over := k.budgeted() - idleCacheBytes; over > 0 && s.mono >= k.readUntil {
		s.evictSealed(over)
	}
}

// evictSealed evicts about n bytes of chunks that are already fsynced in their segments. It forces
// no flush. Some chunks can't be evicted yet, for example because their partition has no segment.
// So that they don't block newer chunks, each call examines a few chunks and the next call resumes
// after them.
func (s *tails) evictSealed(n int64) {
	k := &s.cache
	c := k.evictCursor
	if c == nil {
		c = k.oldest
	}
	for scanned := 0; c != nil && n > 0 && scanned < idleCacheScanMax; scanned++ {
		newer := c.newer
		if c.state == chunkSealed {
			// Evict the log's earlier chunks too. They are sealed now, even if they weren't when
			// the scan passed them.
			for l := c.log; c.log != nil; {
				first := l.chunks.at(0)
				n -= first.charged
				s.dropFirst(l, first)
			}
		}
		c = newer
	}
	k.evictCursor = c
}

// evict frees about n bytes of sealed chunks, oldest first, and requests a flush of those that are
// not sealed yet.
func (s *tails) evict(n int64) {
	k := &s.cache
	if k.evicting { // reentered when evictOpen closes a chunk
		return
	}
	k.evicting = true
	defer func() { k.evicting = false }()
	c := k.oldest
	for scanned := 0; c != nil && n > 0 && scanned < evictScanMax; scanned++ {
		newer := c.newer
		n -= c.charged
		if c.state == chunkSealed {
			s.dropFirst(c.log, c)
		} else {
			s.logs.requestFlush(c.log, c.lastIndex)
		}
		c = newer
	}
	if n > 0 && c == nil {
		s.evictOpen(n)
	}
}

// evictOpen closes and flushes open tails (buffers that are still collecting small batches), so
// that a later eviction can free them. It goes round-robin over the logs, a few at a time, because
// each flush may have to create a segment. Busy partitions are skipped, since they would open a new
// tail immediately.
func (s *tails) evictOpen(n int64) {
	k := &s.cache
	evicted := 0
	for scanned := 0; scanned < min(len(s.logs.active), evictScanMax) && n > 0 &&
		evicted < evictTailsMax; scanned++ {
		if k.tailCursor++; k.tailCursor >= len(s.logs.active) {
			k.tailCursor = 0
		}
		l := s.logs.active[k.tailCursor]
		c := l.chunks.last()
		if l.tail.slab == nil || l.state != logServing || l.opening != 0 || l.pending.count > 0 ||
			c != nil && c.state == chunkOpen && c.frameOpen {
			continue
		}
		if c != nil && c.state == chunkOpen {
			s.closeChunk(c)
			s.logs.requestFlush(l, c.lastIndex)
		}
		n -= int64(len(l.tail.slab.Bytes))
		s.release(l)
		evicted++
	}
}

// dropFirst evicts a log's oldest chunk.
func (s *tails) dropFirst(l *Log, c *chunk) {
	core.Assert(l.chunks.at(0) == c && c.state == chunkSealed,
		"chunks must be evicted in order, and only after they are written to the segment")
	l.chunks.popFirst()
	l.issued--
	l.states.evictedEnd = c.end()
	s.freeChunk(c)
}
