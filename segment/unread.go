package segment

// evictUnread keeps a partition that has no reader from growing the cache beyond idleCacheBytes. It
// is called when large batches were sealed, and evicts as many of the log's older chunks. Otherwise
// one consumer on any topic would make a bulk writer fill the whole cache, and the page faults for
// that memory would stall the reactors.
func (s *tails) evictUnread(l *Log, sealed int) {
	if s.mono < l.readUntil || l.following || l.state != logServing {
		return
	}
	for n := min(sealed, l.issued-sealed); n > 0 && s.cache.budgeted() > idleCacheBytes; n-- {
		c := l.chunks.at(0)
		if c.state != chunkSealed {
			return
		}
		s.dropFirst(l, c)
	}
}
