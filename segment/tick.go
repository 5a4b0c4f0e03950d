package segment

import "github.com/pulsemq/pulsemq/core"

const (
	// tickFlushesMax bounds how many idle logs one Tick sends to their segments.
	tickFlushesMax = 8

	// When no log has been used for calmNanos, only ages pass. Tick then looks at one log for each
	// calmLookNanos, however often pings wake the shard, and at calmLogsMin at least.
	calmNanos     = 2e9
	calmLookNanos = 1e9 / tickLogsMax
	calmLogsMin   = 4
)

// Tick does what time asks for: flush.ms, segment rolls, states, retention, idle
// partitions, the free space. now is the monotonic clock; the wall clock is read
// from the port.
func (s *Store) Tick(now int64) {
	looks := tickLogsMax
	if now-s.logs.usedAt >= calmNanos && !s.full {
		looks = int(min(max((now-s.mono)/calmLookNanos, calmLogsMin), tickLogsMax))
	}
	s.mono = now
	s.clock.watch(s.ports.Clock.Now(), now)
	s.tails.cache.burst.recent.forget(s.environment)
	s.jobs.submitWaiting()
	removals := s.removals.again
	s.removals.again = nil
	for _, g := range removals {
		s.removals.unused(g)
	}
	s.tickRisk()
	s.space.watch()
	flushes := 0
	for n := min(len(s.logs.active), looks); n > 0; n-- {
		if s.activeNext >= len(s.logs.active) {
			s.activeNext = 0
		}
		if len(s.logs.active) == 0 {
			break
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
	s.extents.submit()
	s.compactor.tick(looks)
	s.scrubber.tick()
}

// Quiet says that no Tick is wanted soon: nothing is at risk, waits to be tried again, or
// is worked at bit by bit. What remains is ages, which are counted in seconds and more.
func (s *Store) Quiet() bool {
	c := &s.scrubber
	scrubbing := c.running || c.current != nil || len(c.asked) > 0 || c.passBegan != 0
	waiting := len(s.logs.unsynced) + len(s.logs.kicked) + len(s.logs.failed) +
		len(s.jobs.waiting) + len(s.jobs.failed) + len(s.logs.checkpoints) + len(s.reads.ended) +
		len(s.removals.again) + len(s.dropping) + len(s.installing) + len(s.extents.gathered)
	return waiting == 0 && !scrubbing && !s.compactor.running && !s.compactor.waiting && !s.full &&
		!s.stopping
}

// tickRisk syncs batch and none topics whose time is up, and forgets those
// without anything at risk.
func (s *Store) tickRisk() {
	kept := s.logs.unsynced[:0]
	for _, l := range s.logs.unsynced {
		if l.pending.count == 0 || l.state == logDropped {
			l.listed.unsynced = false
			continue
		}
		kept = append(kept, l)
		if l.options.Durability != core.DurabilityNone &&
			s.mono-l.unsyncedSince >= l.options.FlushNanos {
			s.logs.requestSync(l)
		}
	}
	clear(s.logs.unsynced[len(kept):])
	s.logs.unsynced = kept
}

// tickLog does one log's chores. True: it holds nothing any more.
func (s *Store) tickLog(l *Log, flushes *int) bool {
	if l.state != logServing || l.replica != nil && l.replica.paused {
		return false
	}
	if l.writing.retryAt != 0 && l.writing.retryAt <= s.mono {
		l.writing.retryAt = 0
		s.logs.kick(l)
	}
	if g := l.active(); g != nil && g.rollAt != 0 && s.mono >= g.rollAt && !g.empty() {
		l.writing.rollWanted = true
	}
	if l.states.bytes >= s.options.StateBytes && !l.states.busy && l.states.retryAt <= s.mono {
		s.snapshots.take(l)
	}
	if s.mono >= l.retention.at {
		l.retention.at = s.mono + s.options.RetainNanos
		s.retain(l)
	}
	if !l.retention.swept {
		s.sweep(l)
	}
	for _, g := range l.segments[:max(0, len(l.segments)-1)] {
		if g.index != nil && g.indexJob == nil && g.readers == 0 &&
			s.mono-g.indexUsed > indexIdleNanos {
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
	if l.issued < l.chunks.len() || l.lastIssued() > l.sealed.Index {
		if *flushes < tickFlushesMax && !s.full {
			*flushes++
			s.logs.requestFlush(l, l.index)
		}
		return false
	}
	return s.rest(l)
}

// rest gives up what an idle log holds in memory and its files.
func (s *Store) rest(l *Log) bool {
	if l.writing.writer != nil || l.states.busy || len(l.trims) > 0 {
		return false
	}
	for l.chunks.len() > 0 {
		s.tails.dropFirst(l, l.chunks.at(0))
	}
	l.chunks = chunkDeque{}
	l.pending = pendingRing{}
	if r := l.replica; r != nil && r.applied == l.index {
		r.unapplied = unappliedFrames{}
	}
	s.tails.forget(l)
	held := false
	if g := l.active(); g != nil && !s.extents.giveBack(g) {
		held = true
	}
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
		held = true // it is to go, or to give back what lies before the log start
	}
	return !held && l.options.RetentionNanos < 0 && !l.options.Compact
}

// indexIdleNanos is after how long without use the index of an ended segment is
// forgotten: its file gives it back.
const indexIdleNanos = 30e9

// idleIndexEntriesMax is how large an idle active segment's index may be and stay.
const idleIndexEntriesMax = 16
