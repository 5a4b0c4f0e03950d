package segment

import "github.com/pulsemq/pulsemq/core"

const (
	// burstFreeShare is the part of the disk's free space that a burst may be ahead by.
	burstFreeShare = 8

	// burstCreditMax is how much a burst that is being slowed takes at once: a chain of writes.
	burstCreditMax = 8 << 20
)

// burst is what none topics have in memory, beside the cache's budget, because it came faster than
// the disk writes. A clean stop has to write it, so the disk's speed and room bound it, and not
// only memory.
type burst struct {
	bytes    int64 // not handed to the disk yet
	issued   int64 // handed to the disk, and not synced yet
	credit   int64 // bytes that it may still take; below 0 producers wait
	earnedAt int64 // monotonic

	// The disk does at least what either has seen. The first is blind to an idle time before the
	// burst, the second remembers when a pause of the disk is what began it.
	own, recent segmentMeter
}

// burstPart says as what a chunk counts in the burst.
type burstPart uint8

const (
	burstNone burstPart = iota
	burstWaiting
	burstIssued
)

// segmentMeter measures writes to segments from a point on.
type segmentMeter struct {
	since   int64  // monotonic
	written uint64 // Stats.SegmentBytes then
}

// forget drops the older half of what is more than twice Options.BurstNanos. It has to be called
// between bursts too, or the next would go by the mean of hours.
func (m *segmentMeter) forget(s *environment) {
	if nanos := s.mono - m.since; nanos > 2*s.options.BurstNanos {
		m.since += nanos / 2
		m.written += (s.stats.SegmentBytes - m.written) / 2
	}
}

// speed is in bytes a nanosecond.
func (m *segmentMeter) speed(s *environment) float64 {
	m.forget(s)
	return float64(s.stats.SegmentBytes-m.written) / float64(max(s.mono-m.since, 1))
}

// behind says that a log does not wait for the disk, and is ahead of it.
func (s *environment) behind(l *Log) bool {
	return l.options.Durability == core.DurabilityNone && l.replica == nil &&
		l.dirtyBytes > s.options.FlushBytes && s.options.BurstNanos > 0
}

// held is the memory that the burst has. What is issued belongs to it: the cache cannot give that
// up before its sync, and a few chains of writes would fill a small one.
func (b *burst) held() int64 { return b.bytes + b.issued }

// takes says whether a log's next chunk is part of the burst.
func (b *burst) takes(s *environment, l *Log) bool {
	most := min(s.options.BurstBytes, (s.room-int64(s.stats.SegmentBytes))/burstFreeShare)
	if !s.behind(l) || b.held() >= most {
		return false
	}
	if b.bytes == 0 {
		b.own = segmentMeter{since: s.mono, written: s.stats.SegmentBytes}
	}
	b.earn(s, most)
	return b.credit >= 0
}

// earn lets the first half of a burst's bound fill freely, and then slows producers more and more.
// At three quarters they get half of the disk's speed here and half in issue, and the last quarter
// carries them over its pauses.
func (b *burst) earn(s *environment, most int64) {
	nanos := s.mono - b.earnedAt
	b.earnedAt = s.mono
	speed := max(b.own.speed(s), b.recent.speed(s))
	held, bound := float64(b.bytes), min(float64(most), speed*float64(s.options.BurstNanos))
	if held <= bound/2 || b.own.since == s.mono { // in its first turn nothing is known of the disk
		b.credit = 0
		return
	}
	paced := speed / 2 * float64(nanos) * max(bound-held, 0) / (held - bound/2)
	b.credit = int64(min(float64(b.credit)+paced, burstCreditMax))
}

// add counts a chunk that was closed.
func (b *burst) add(c *chunk) {
	c.burst = burstWaiting
	b.bytes += c.charged
	b.credit -= c.charged
}

// issue counts a chunk that goes to the disk. Half of it may come anew whatever the
// bound is: a disk that slows down pulls that below what is held, and producers would stand still
// for seconds.
func (b *burst) issue(c *chunk) {
	if c.burst == burstWaiting {
		c.burst = burstIssued
		b.bytes -= c.charged
		b.issued += c.charged
		b.credit += c.charged / 2
	}
}

// remove takes back a chunk that is synced or given up.
func (b *burst) remove(c *chunk) {
	if b.issue(c); c.burst == burstIssued {
		c.burst = burstNone
		b.issued -= c.charged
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
