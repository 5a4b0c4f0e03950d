package segment

import (
	"cmp"
	"math"

	"github.com/pulsemq/pulsemq/core"
)

const (
	// tickFlushesMax limits how many idle logs one Tick flushes to their segments.
	tickFlushesMax = 8

	// Tick visits the active logs round-robin, however often it is called. A round takes roundNanos,
	// or visitNanosMax per log if that is less. Work that cannot wait so long uses visitSoon.
	roundNanos    = 100e6
	visitNanosMax = 1e6

	// After quietNanos without activity, only age-based work remains, so Tick slows down to one
	// visit per quietVisitNanos.
	quietNanos      = 2e9
	quietVisitNanos = 1e9 / tickLogsMax
)

// Tick runs the time-based work: flush.ms, segment rolls, state files, retention, idle partitions
// and the free space check. now is the monotonic clock; the wall clock is read from Ports.Clock.
func (s *Store) Tick(now int64) {
	s.mono = now
	s.clock.observe(s.ports.Clock.Now(), now)
	s.tails.cache.burst.recent.decay(s.environment)
	s.jobs.submitWaiting()
	removals := s.removals.retries
	s.removals.retries = nil
	for _, g := range removals {
		s.removals.removeIfUnused(g)
	}
	if now >= s.logs.unsyncedCheckAt {
		s.tickUnsynced()
	}
	s.space.poll()
	s.monitor.tick()
	flushes := 0
	for i := 0; i < len(s.logs.soon); i++ { // a visit may add to the list
		s.tickLog(s.logs.soon[i], &flushes)
	}
	for _, l := range s.logs.soon {
		l.listed.soon = false
	}
	clear(s.logs.soon)
	s.logs.soon = s.logs.soon[:0]
	visits := s.takeVisits()
	for n := min(len(s.logs.active), visits); n > 0; n-- {
		if s.activeNext >= len(s.logs.active) {
			s.activeNext = 0
		}
		l := s.logs.active[s.activeNext]
		if l.state == logDropped || s.tickLog(l, &flushes) {
			last := len(s.logs.active) - 1
			s.logs.active[s.activeNext] = s.logs.active[last]
			s.logs.active[last] = nil
			s.logs.active = s.logs.active[:last]
			l.listed.active = false
			continue
		}
		s.activeNext++
	}
	s.tails.evictExcess()
	s.preallocator.submit()
	if s.partial {
		return
	}
	s.compactor.tick(visits)
	s.scrubber.tick()
	s.checkCorruption()
}

// takeVisits returns how many logs the round must visit now to keep its pace.
func (s *Store) takeVisits() int {
	gap := s.roundLength() / int64(max(len(s.logs.active), 1))
	if s.mono-s.logs.usedAt >= quietNanos && !s.full {
		gap = quietVisitNanos
	}
	elapsed := s.mono - s.visitedAt
	if elapsed < gap {
		return 0
	}
	s.visitedAt = s.mono - elapsed%gap
	return int(min(elapsed/gap, tickLogsMax))
}

// roundLength returns the time between two visits to a log, unless the store is quiet.
func (s *Store) roundLength() int64 {
	return min(int64(max(len(s.logs.active), 1))*visitNanosMax, roundNanos)
}

// Quiet reports whether Tick can be called less often: no data is unsynced, no retry is pending and
// no incremental work is running. Only age-based work remains, at a scale of seconds or more.
func (s *Store) Quiet() bool {
	c := &s.scrubber
	scrubbing := c.running || c.current != nil || len(c.requested) > 0 || c.passStart != 0 || len(c.journal.left) > 0
	waiting := len(s.logs.unsynced) + len(s.logs.kicked) + len(s.logs.failed) + len(s.logs.soon) +
		s.jobs.queued() + len(s.jobs.failed) + len(s.logs.checkpoints) + len(s.reads.finished) +
		len(s.removals.retries) + len(s.dropping) + len(s.installing) + len(s.preallocator.queued)
	return waiting == 0 && !scrubbing && !s.compactor.running && !s.compactor.waiting && !s.full &&
		!s.stopping
}

// tickUnsynced requests an fsync for logs whose flush interval has passed, and removes fully
// durable logs from the unsynced list. It runs again at the earliest flush deadline. Without one, it
// waits a millisecond for every ten logs in the list, and at most one round.
func (s *Store) tickUnsynced() {
	next := s.mono + min(int64(len(s.logs.unsynced)/10)*1e6, roundNanos)
	kept := s.logs.unsynced[:0]
	for _, l := range s.logs.unsynced {
		if l.pending.count == 0 || l.state == logDropped {
			l.listed.unsynced = false
			continue
		}
		kept = append(kept, l)
		deadline := l.flushDeadline()
		if s.mono >= deadline {
			s.logs.requestSync(l)
		}
		next = min(next, deadline)
	}
	s.logs.unsyncedCheckAt = next
	clear(s.logs.unsynced[len(kept):])
	s.logs.unsynced = kept
}

// flushDeadline returns the monotonic time at which flush.ms requires an fsync of the log's oldest
// unsynced frame.
func (l *Log) flushDeadline() int64 {
	if l.options.Durability == core.DurabilityNone {
		return math.MaxInt64
	}
	return l.unsyncedSince + min(l.options.FlushNanos, math.MaxInt64/2)
}

// tickLog does one log's periodic work and reports whether the log can leave the active list.
func (s *Store) tickLog(l *Log, flushes *int) bool {
	if l.state != logServing || l.replica != nil && l.replica.paused {
		return false
	}
	if l.writing.retryAt != 0 && l.writing.retryAt <= s.mono {
		l.writing.retryAt = 0
		s.logs.kick(l)
		if l.dirtyBytes+resetFreeBytesMin > s.space.free && s.resetTrimmed(l) {
			return false
		}
	}
	if r := l.replica; r != nil && r.backlogRejected {
		if r.backlogRejected = false; s.resetTrimmed(l) {
			return false
		}
	}
	if g := l.active(); g != nil && g.rollAt != 0 && s.mono >= g.rollAt && !g.empty() {
		l.writing.rollWanted = true
	}
	if s.snapshots.due(l) {
		s.snapshots.take(l)
	}
	if s.mono >= l.retention.at && !s.partial {
		// The check is due one round early, so that it runs within RetainNanos.
		l.retention.at = s.mono + max(s.options.RetainNanos-s.roundLength(), 1)
		s.applyRetention(l)
	}
	if !l.retention.swept {
		s.sweep(l)
	}
	for _, g := range l.segments[:max(0, len(l.segments)-1)] {
		if g.index != nil && g.indexJob == nil && g.readers == 0 &&
			s.mono-cmp.Or(g.indexDoubted, g.indexUsed) > indexIdleNanos {
			s.indexes.drop(g)
		}
	}
	idle := s.mono-l.usedAt >= s.options.IdleNanos
	if idle && l.pending.count > 0 && *flushes < tickFlushesMax && !s.full &&
		l.options.Durability == core.DurabilityNone { // it keeps its memory until it is synced
		*flushes++
		s.logs.requestSync(l)
	}
	if !idle || l.pending.count > 0 {
		return false
	}
	if l.issued < l.chunks.len() || l.lastIssuedIndex() > l.sealed.Index {
		if *flushes < tickFlushesMax && !s.full {
			*flushes++
			s.logs.requestFlush(l, l.index)
		}
		return false
	}
	if s.snapshots.worthTaking(l) && !s.full { // return its part of the shard's budget
		if *flushes >= tickFlushesMax {
			return false
		}
		if s.snapshots.take(l); l.states.busy {
			*flushes++
		}
	}
	return s.releaseIdle(l)
}

// releaseIdle releases an idle log's memory and files, and reports whether it can leave the active
// list.
func (s *Store) releaseIdle(l *Log) bool {
	if l.writing.writer != nil || l.states.busy || len(l.trims) > 0 {
		return false
	}
	for l.chunks.len() > 0 {
		s.tails.dropFirst(l, l.chunks.at(0))
	}
	l.chunks = chunkDeque{}
	l.pending = pendingRing{}
	if r := l.applier; r != nil && l.AppliedIndex() == l.index {
		r.unapplied = unappliedFrames{}
	}
	s.tails.reset(l)
	held := l.active() != nil && !s.preallocator.release(l.active())
	for _, g := range l.segments {
		if g.users > 0 || g.indexJob != nil || g.readers > 0 {
			held = true
			continue
		}
		if g.file != 0 && !s.files.close(g) {
			held = true
		}
		if g.index != nil && (g != l.active() || len(g.index.Entries) > idleIndexEntriesMax) {
			s.indexes.drop(g)
		}
	}
	if len(l.segments) > 1 && l.segments[0].header.BaseOffset < l.start {
		held = true // the first segment still has to be removed or trimmed
	}
	return !held && l.options.RetentionNanos < 0 && !l.options.Compact && !l.awaitsTiering()
}

// indexIdleNanos is how long an ended segment's unused index stays in memory. It can be reloaded
// from its file.
const indexIdleNanos = 30e9

// idleIndexEntriesMax is the largest index that an idle log keeps for its active segment.
const idleIndexEntriesMax = 16
