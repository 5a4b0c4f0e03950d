package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// bound evicts what the budget does not allow. It is asked again each turn: what
// was not durable yet may be by then.
func (s *tails) bound() {
	k := &s.cache
	if over := k.budgeted() - s.options.CacheBytes; over > 0 {
		s.evict(over)
		if k.burst.held() > 0 { // the oldest chunks may be a burst's, for seconds
			s.shed(k.budgeted() - s.options.CacheBytes)
		}
		return
	}
	if over := k.budgeted() - unreadBytes; over > 0 && s.mono >= k.readUntil {
		s.shed(over)
	}
}

// shed gives up about n bytes of sealed chunks, and leaves alone what is not in the
// segments yet: there is room for it. It looks at a few each time and goes on where it
// ended, so that chunks which have to wait, such as those of partitions whose first
// segment is being made, do not keep those behind them.
func (s *tails) shed(n int64) {
	k := &s.cache
	c := k.shedAt
	if c == nil {
		c = k.oldest
	}
	for looked := 0; c != nil && n > 0 && looked < unreadLookMax; looked++ {
		newer := c.newer
		if c.state == chunkSealed {
			// What its log has before it is sealed too, and may not have been when it was looked
			// at.
			for l := c.log; c.log != nil; {
				first := l.chunks.at(0)
				n -= first.charged
				s.dropFirst(l, first)
			}
		}
		c = newer
	}
	k.shedAt = c
}

// evict gives up about n bytes of sealed chunks, oldest first, and has those that
// are not sealed yet made durable.
func (s *tails) evict(n int64) {
	k := &s.cache
	if k.evicting { // by a chunk that evictOpen closes
		return
	}
	k.evicting = true
	defer func() { k.evicting = false }()
	c := k.oldest
	for looked := 0; c != nil && n > 0 && looked < evictLookMax; looked++ {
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

// evictOpen closes open tails and has them made durable, so that they can be given
// up next: one after the other over all logs, few at a time, because each may cost
// a segment. A partition that is busy would open its next tail at once.
func (s *tails) evictOpen(n int64) {
	k := &s.cache
	evicted := 0
	for looked := 0; looked < min(len(s.logs.active), evictLookMax) && n > 0 &&
		evicted < evictTailsMax; looked++ {
		if k.tailNext++; k.tailNext >= len(s.logs.active) {
			k.tailNext = 0
		}
		l := s.logs.active[k.tailNext]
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

// dropFirst takes a log's oldest chunk out of memory.
func (s *tails) dropFirst(l *Log, c *chunk) {
	core.Assert(l.chunks.at(0) == c && c.state == chunkSealed,
		"chunks must be evicted in order, and only after they are written to the segment")
	l.chunks.popFirst()
	l.issued--
	s.freeChunk(c)
}
