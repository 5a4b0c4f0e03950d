package segment

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Stop starts a clean shutdown: appends are rejected, everything is flushed and fsynced, and the
// last journal group gets the clean mark. Keep driving the store until Stopped returns true.
func (s *Store) Stop() {
	s.stopping = true
}

// Stopped reports whether the clean mark is durable.
func (s *Store) Stopped() bool { return s.journal.closed }

// stopStep advances the shutdown. It is called once per turn.
func (s *Store) stopStep() {
	if s.journal.closed || s.journal.err != nil {
		return
	}
	idle := len(s.logs.placing) == 0 && len(s.logs.failed) == 0 && s.jobs.queued() == 0 &&
		len(s.dropping) == 0 && len(s.logs.checkpoints) == 0 && !s.probe.busy
	// Only active logs hold data in memory. Iterating over the map instead would make the order of
	// disk operations nondeterministic.
	for _, l := range s.logs.active {
		if l.state != logDropped && !s.stopLog(l) {
			idle = false
		}
	}
	s.discardStuckWrites()
	j := s.journal
	if !idle || j.inFlight > 0 || j.syncing || j.stalled != nil || j.fillFinal != nil ||
		!s.preallocator.releaseAll() || !s.clock.saveFinal() {
		return
	}
	j.fillFinal = s.fillFinalGroup
}

// discardStuckWrites discards frames that have not fit in the journal for a while because the disk
// is full or failing. They were never acked as durable, and the shutdown has to finish.
func (s *Store) discardStuckWrites() {
	j := s.journal
	if len(s.logs.placing)+len(s.logs.checkpoints) == 0 || j.inFlight > 0 || j.syncing ||
		j.stalled != nil || j.preparer.busy && j.preparer.retryAt == 0 {
		s.stopStuckAt = s.mono + stopStuckNanos
		return
	}
	s.stopStuckAt = cmp.Or(s.stopStuckAt, s.mono+stopStuckNanos)
	// A disk that is merely slow frees journal space as its segment writes complete.
	if s.mono < max(s.stopStuckAt, s.writers.writtenAt+stopStuckNanos) ||
		slices.ContainsFunc(s.logs.active, func(l *Log) bool { return l.writing.writer != nil }) {
		return
	}
	for i, l := range s.logs.placing {
		if l.state == logServing && l.placed < l.index {
			s.logs.fail(l, errStopNoRoom)
		}
		l.listed.placing = false
		s.logs.placing[i] = nil
	}
	s.logs.placing = s.logs.placing[:0]
	if len(s.logs.checkpoints) > 0 { // they were never reported as durable
		s.logs.checkpoints, s.dropping, s.stopUnclean = nil, nil, true
	}
}

// stopStuckNanos is how long a shutdown waits for room in the journal.
const stopStuckNanos = 1e9

var errStopNoRoom = fmt.Errorf("the journal is full and the broker is shutting down: %w",
	core.ErrDiskFull)

// fillFinalGroup fills the last group with the clean mark and the active logs' checkpoints, so that
// the next startup need not rediscover their durable and sealed points.
func (s *Store) fillFinalGroup(g *journalGroup) {
	g.final, g.sync = true, true
	if len(s.failedToOpen) == 0 && !s.stopUnclean {
		// The clean mark is set only if every log was opened. A log that failed to open still needs
		// recovery under a new term.
		g.flags = format.GroupClean
	}
	limit := int(min(s.journal.current.bytes-s.journal.position, s.journal.groupBytesMax()))
	var entries []byte
	for _, l := range s.logs.active {
		if l.state != logServing || l.index == 0 {
			continue
		}
		if g.used+format.FrameHeaderBytes+len(entries)+format.CheckpointEntryBytes > limit {
			break
		}
		c := l.checkpoint()
		entries = format.AppendCheckpoint(entries, &c)
		s.journal.recordUsage(l, 0, 0)
	}
	if len(entries) > 0 {
		s.journal.addRecord(g, nil, format.FrameCheckpoint, 0, entries)
	}
	s.journal.addMarks(g, limit, 0)
}

// stopLog makes all of a log's data durable and reports whether that is done.
func (s *Store) stopLog(l *Log) bool {
	if l.state != logServing || l.writing.writer != nil || l.journal.groups > 0 {
		return false
	}
	if l.pending.count > 0 {
		// Frames that are waiting for a retry after a disk failure get one more try. The clean mark
		// guarantees that no offset is in doubt, so each frame must be either stored or rolled back
		// with an error.
		if l.writing.retryAt > 0 {
			l.writing.retryAt = 0
			s.logs.kick(l)
		}
		s.logs.requestSync(l)
		return false
	}
	// Data that is only in the journal stays there, unless there is enough to slow down the next
	// startup.
	if l.dirtyBytes >= copyForwardBytesMax && l.writing.retryAt <= s.mono && !s.full {
		s.logs.requestFlush(l, l.index)
		return false
	}
	if r := l.replica; r != nil && r.applied < l.index { // shutdown does not wait for commits
		s.states.cancel(l)
		return !l.states.busy
	}
	if l.states.bytes >= stopStateBytesMin && !l.states.stopTaken && !s.full {
		l.states.stopTaken = true
		s.snapshots.take(l)
	}
	return !l.states.busy
}

// stopStateBytesMin is how many bytes since the last state file justify a new one at shutdown.
const stopStateBytesMin = 1 << 20
