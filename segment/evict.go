package segment

import (
	"github.com/pulsemq/pulsemq/core"
)

// enforceBudget evicts chunks that exceed the budget. It runs every turn, because more chunks may
// have become durable.
func (s *tails) enforceBudget() {
	k := &s.cache
	if over := k.budgeted() - s.options.CacheBytes; over > 0 {
		s.evictRecent(over-s.dropFollowed(over, s.options.CacheBytes), s.options.HistoryBytes > 0)
		if k.burst.total() > 0 { // a burst can pin the oldest chunks for seconds
			s.evictSealed(k.budgeted() - s.options.CacheBytes)
		}
	} else if over := k.budgeted() - idleCacheBytes; over > 0 && s.mono >= k.readUntil {
		s.evictSealed(over - s.dropFollowed(over, idleCacheBytes))
	}
	if k.history.bytes > 0 {
		s.dropOldest(&k.history, s.historyExcess())
	}
}

// dropFollowed evicts up to about n bytes of followers' chunks, but leaves them their share of the
// budget. It returns how many bytes it freed.
func (s *tails) dropFollowed(n, budget int64) int64 {
	followed := &s.cache.followed
	return s.dropOldest(followed, min(n, followed.bytes-budget/followedShare))
}

// historyExcess returns how many bytes of history must be evicted.
func (s *tails) historyExcess() int64 {
	k := &s.cache
	over := k.history.bytes - s.options.HistoryBytes
	if s.mono >= k.readUntil {
		over = max(over, k.history.bytes+k.budgeted()-idleCacheBytes)
	}
	// Slabs are not completely filled, so history uses more memory than it is charged for.
	if slabs, ok := s.ports.Slabs.(interface{ Spare() int64 }); ok {
		over = max(over, s.options.CacheBytes/historySpareShare-slabs.Spare())
	}
	return over
}

// dropOldest evicts about n bytes from a list of sealed chunks, and returns how many it freed.
func (s *tails) dropOldest(list *chunkList, n int64) (freed int64) {
	for scanned := 0; list.oldest != nil && freed < n && scanned < evictScanMax; scanned++ {
		freed += s.dropThrough(list.oldest)
	}
	return freed
}

// evictSealed evicts about n bytes of chunks that are already fsynced in their segments. It forces
// no flush. Some chunks can't be evicted yet, for example because their partition has no segment.
// So that they don't block newer chunks, each call examines a few chunks and the next call resumes
// after them.
func (s *tails) evictSealed(n int64) {
	k := &s.cache
	c := k.evictCursor
	if c == nil {
		c = k.recent.oldest
	}
	for scanned := 0; c != nil && n > 0 && scanned < idleCacheScanMax; scanned++ {
		newer := c.links[byAge].newer
		if c.state == chunkSealed {
			n -= s.dropThrough(c)
		}
		c = newer
	}
	k.evictCursor = c
}

// evict frees about n bytes because the shard has run out of memory. It starts with the chunks that
// readers are least likely to need.
func (s *tails) evict(n int64) {
	n -= s.dropOldest(&s.cache.followed, n)
	n -= s.dropOldest(&s.cache.history, n)
	s.evictRecent(n, false)
}

// reclaimSlab returns a slab for an append that the arena has refused, or nil. It evicts several blocks' worth,
// because the free memory may all be in blocks for other sizes. If no block becomes free, it uses the reserve.
func (s *tails) reclaimSlab(n int) *core.Slab {
	s.evict(max(int64(n), evictBatchBytes))
	slab := s.ports.Slabs.Get(n)
	if slabs, ok := s.ports.Slabs.(interface{ GetReserved(int) *core.Slab }); ok && slab == nil {
		return slabs.GetReserved(n)
	}
	return slab
}

// evictExcess shrinks the cache while the shard's arena is limited, so that other allocations still succeed.
func (s *tails) evictExcess() {
	if slabs, ok := s.ports.Slabs.(interface{ Excess() int64 }); ok && slabs.Excess() > 0 {
		s.evict(slabs.Excess())
	}
}

func (s *tails) cold() bool {
	slabs, ok := s.ports.Slabs.(interface{ Cold() bool })
	return ok && slabs.Cold()
}

// evictWhileCold makes room for n bytes if the arena's next blocks have not been prefaulted yet. The cache then
// reuses its oldest memory instead of growing, so that no append waits for a page fault.
func (s *tails) evictWhileCold(n int64) {
	if !s.cold() {
		return
	}
	k := &s.cache
	n *= 2 // a slab is free only when all of its chunks are
	n -= s.dropOldest(&k.followed, min(n, k.followed.bytes-newestKeptBytes))
	n -= s.dropOldest(&k.history, n)
	c, newerBytes := k.recent.oldest, k.recent.bytes
	for scanned := 0; c != nil && n > 0 && newerBytes > newestKeptBytes && scanned < evictScanMax; scanned++ {
		newer := c.links[byAge].newer
		if newerBytes -= c.charged; c.state == chunkSealed && c.origin == 0 {
			n -= s.dropThrough(c)
		}
		c = newer
	}
}

// evictOrigin frees about n bytes of one reactor's slabs, oldest first. It requests a flush of the
// chunks among them that are not sealed yet, and frees newer ones in the meantime. The first few become
// history if there are readers. It then stops, to keep the turn short, and returns the bytes that it has postponed.
func (s *tails) evictOrigin(origin uint8, n int64) (postponed int64) {
	c, flushing := s.cache.origins[origin].oldest, int64(0)
	var packed int64
	for scanned := 0; c != nil && n > 0 && scanned < evictScanMax; scanned++ {
		if packed >= packBytesMax {
			return n
		}
		newer := c.links[byOrigin].newer
		if c.state == chunkSealed {
			if n -= c.charged; s.pack(c) {
				packed += c.charged
			} else {
				s.dropThrough(c)
			}
		} else if flushing < n {
			flushing += c.charged
			s.logs.requestFlush(c.log, c.lastIndex)
		}
		c = newer
	}
	return 0
}

// evictRecent removes about n bytes of sealed chunks from the recent list, oldest first, and
// requests a flush of those that are not sealed yet. If keep is set, the chunks become history
// instead of being freed.
func (s *tails) evictRecent(n int64, keep bool) {
	k := &s.cache
	if k.evicting { // reentered when evictOpen closes a chunk
		return
	}
	k.evicting = true
	defer func() { k.evicting = false }()
	c := k.recent.oldest
	for scanned := 0; c != nil && n > 0 && scanned < evictScanMax; scanned++ {
		newer := c.links[byAge].newer
		n -= c.charged
		switch {
		case c.state != chunkSealed:
			s.logs.requestFlush(c.log, c.lastIndex)
		case keep:
			k.move(c, &k.history)
			s.pack(c)
		default:
			s.dropThrough(c)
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

// dropThrough evicts a sealed chunk and the earlier chunks of its log, which are sealed too. It
// returns the bytes freed.
func (s *tails) dropThrough(c *chunk) (freed int64) {
	for l := c.log; c.log != nil; {
		first := l.chunks.at(0)
		freed += first.charged
		s.dropFirst(l, first)
	}
	return freed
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
