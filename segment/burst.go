package segment

import "github.com/pulsemq/pulsemq/core"

const (
	// burstFreeShare limits a burst to 1/burstFreeShare of the free disk space.
	burstFreeShare = 8

	// burstCreditMax is the most bytes that a throttled burst accepts at once. It is the size of
	// one chain, a sequence of writes that are submitted to the disk together.
	burstCreditMax = 8 << 20
)

// burst tracks data that arrived faster than the disk could write it, for topics whose durability
// is "none". This data is buffered outside the cache's memory budget. A clean shutdown must write
// all of it, so its size is limited by disk speed and free space as well as by memory.
type burst struct {
	bytes      int64 // not yet submitted to the disk
	issued     int64 // submitted to the disk, not yet fsynced
	credit     int64 // bytes that may still be accepted; producers wait while it is negative
	refilledAt int64 // monotonic

	// The disk's speed is taken to be the higher of two measurements. The current meter restarts
	// with each burst, so it excludes the idle time before it. The recent meter remembers the speed
	// before the burst, in case a disk stall caused the burst.
	current, recent throughputMeter
}

// throughputMeter measures segment write throughput since a point in time.
type throughputMeter struct {
	since   int64  // monotonic
	written uint64 // Stats.SegmentBytes at that time
}

// decay keeps the measurement recent: once the measured period exceeds twice Options.BurstNanos, it
// drops the older half. It must also be called between bursts, or the next burst would use an
// average over hours.
func (m *throughputMeter) decay(s *environment) {
	if nanos := s.mono - m.since; nanos > 2*s.options.BurstNanos {
		m.since += nanos / 2
		m.written += (s.stats.SegmentBytes - m.written) / 2
	}
}

// speed returns the throughput in bytes per nanosecond.
func (m *throughputMeter) speed(s *environment) float64 {
	m.decay(s)
	return float64(s.stats.SegmentBytes-m.written) / float64(max(s.mono-m.since, 1))
}

// diskLagging reports whether a log's data is arriving faster than the disk writes it. It applies
// only to logs whose producers do not wait for writes.
func (s *environment) diskLagging(l *Log) bool {
	return l.options.Durability == core.DurabilityNone && l.replica == nil &&
		l.dirtyBytes > s.options.FlushBytes && s.options.BurstNanos > 0
}

// total returns the memory that the burst uses, including chunks already submitted to the disk.
// Those are counted here because the cache cannot evict them before their fsync, and a few
// submissions would fill a small cache.
func (b *burst) total() int64 { return b.bytes + b.issued }

// admits reports whether a log's next chunk is admitted to the burst.
func (b *burst) admits(s *environment, l *Log) bool {
	limit := min(s.options.BurstBytes, (s.segmentBytesLimit-int64(s.stats.SegmentBytes))/burstFreeShare)
	if !s.diskLagging(l) || b.total() >= limit {
		return false
	}
	if b.bytes == 0 {
		b.current = throughputMeter{since: s.mono, written: s.stats.SegmentBytes}
	}
	b.refill(s, limit)
	return b.credit >= 0
}

// refill adds credit, which is the number of bytes that producers may add to the burst. Producers
// are not throttled until the burst reaches half of its limit, and are then slowed progressively.
// At three quarters of the limit, they run at the disk's speed: half of their credit comes from
// this method, and half from burst.issue. The last quarter absorbs disk stalls.
func (b *burst) refill(s *environment, limit int64) {
	nanos := s.mono - b.refilledAt
	b.refilledAt = s.mono
	speed := max(b.current.speed(s), b.recent.speed(s))
	held, bound := float64(b.bytes), min(float64(limit), speed*float64(s.options.BurstNanos))
	if held <= bound/2 || b.current.since == s.mono { // the disk's speed is unknown in the first turn
		b.credit = 0
		return
	}
	paced := speed / 2 * float64(nanos) * max(bound-held, 0) / (held - bound/2)
	b.credit = int64(min(float64(b.credit)+paced, burstCreditMax))
}

// add counts a chunk toward the burst once the chunk is closed to further appends.
func (b *burst) add(c *chunk) {
	c.burst = burstWaiting
	b.bytes += c.charged
	b.credit -= c.charged
}

// issue accounts for a chunk that is submitted to the disk. It gives producers credit for half of
// the chunk's size, even if the burst is over its limit. When the disk slows down, the limit can
// fall below the burst's size, and without this credit producers would stall for seconds.
func (b *burst) issue(c *chunk) {
	if c.burst == burstWaiting {
		c.burst = burstIssued
		b.bytes -= c.charged
		b.issued += c.charged
		b.credit += c.charged / 2
	}
}

// remove stops counting a chunk that was fsynced or discarded.
func (b *burst) remove(c *chunk) {
	if b.issue(c); c.burst == burstIssued {
		c.burst = burstNone
		b.issued -= c.charged
	}
}

// unsyncedFrames returns the number of a log's frames that await an fsync. During a burst it
// excludes those that still wait to be written.
func (s *environment) unsyncedFrames(l *Log) int {
	if s.diskLagging(l) {
		return l.pending.count - (l.chunks.len() - l.issued)
	}
	return l.pending.count
}

// unsyncedBytes is like unsyncedFrames, but counts bytes.
func (s *environment) unsyncedBytes(l *Log) int64 {
	if s.diskLagging(l) {
		return l.unsynced - l.dirtyBytes
	}
	return l.unsynced
}
