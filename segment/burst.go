package segment

import "github.com/pulsemq/pulsemq/core"

// burstFreeShare is the part of the disk's free space that a burst may be ahead by.
const burstFreeShare = 8

// burst is what none topics have in memory, beside the cache's budget, because it came faster than
// the disk writes. A clean stop has to write it, so the disk's speed and room bound it, and not
// only memory.
type burst struct {
	bytes   int64
	since   int64  // monotonic; the disk's speed is measured from here
	written uint64 // Stats.SegmentBytes then
}

// behind says that a log does not wait for the disk, and is ahead of it.
func (s *environment) behind(l *Log) bool {
	return l.options.Durability == core.DurabilityNone && l.replica == nil &&
		l.dirtyBytes > s.options.FlushBytes && s.options.BurstNanos > 0
}

// takes says whether a log's next chunk is part of the burst.
func (b *burst) takes(s *environment, l *Log) bool {
	room := s.room - int64(s.stats.SegmentBytes)
	if !s.behind(l) || b.bytes >= min(s.options.BurstBytes, room/burstFreeShare) {
		return false
	}
	if b.bytes == 0 {
		b.since, b.written = s.mono, s.stats.SegmentBytes
	}
	elapsed, written := s.mono-b.since, s.stats.SegmentBytes-b.written
	if elapsed > 2*s.options.BurstNanos { // the older half no longer counts
		b.since, b.written = b.since+elapsed/2, b.written+written/2
	}
	return float64(b.bytes)*float64(elapsed) <= float64(written)*float64(s.options.BurstNanos)
}

// add counts a chunk that was closed.
func (b *burst) add(c *chunk) {
	c.burst = true
	b.bytes += c.charged
}

// remove takes back a chunk that is written or given up.
func (b *burst) remove(c *chunk) {
	if c.burst {
		c.burst = false
		b.bytes -= c.charged
	}
}

// unsyncedFrames is how many frames of a log wait for a sync, and not yet for their write.
func (s *environment) unsyncedFrames(l *Log) int {
	if s.behind(l) {
		return l.pending.count - (l.chunks.len() - l.issued)
	}
	return l.pending.count
}

// unsyncedBytes is the same in bytes.
func (s *environment) unsyncedBytes(l *Log) int64 {
	if s.behind(l) {
		return l.unsynced - l.dirtyBytes
	}
	return l.unsynced
}
