package segment

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Stop begins a clean stop: appends are refused, everything is flushed and
// synced, and the journal's last group says so. Keep driving the store until
// Stopped.
func (s *Store) Stop() {
	s.stopping = true
}

// Stopped says whether the clean mark is durable.
func (s *Store) Stopped() bool { return s.journal.closed }

// stopStep goes on with the stop; it is called once per turn.
func (s *Store) stopStep() {
	if s.journal.closed || s.journal.err != nil {
		return
	}
	idle := len(s.logs.placing) == 0 && len(s.logs.failed) == 0 && len(s.jobs.waiting) == 0 &&
		len(s.dropping) == 0 && len(s.logs.checkpoints) == 0
	// A log that is not in the list holds nothing in memory. A walk over the map would
	// hand the work to the disk in another order in every run.
	for _, l := range s.logs.active {
		if l.state != logDropped && !s.stopLog(l) {
			idle = false
		}
	}
	s.stopStuck()
	j := s.journal
	if !idle || j.inFlight > 0 || j.syncing || j.held != nil || j.closing != nil ||
		!s.extents.giveBackAll() || !s.clock.settled() {
		return
	}
	j.closing = s.closeGroup
}

// stopStuck gives frames up for which the journal has had no room for a while,
// because the disk is full or failing: they were not acked as durable, and the stop
// has to end.
func (s *Store) stopStuck() {
	j := s.journal
	if len(s.logs.placing)+len(s.logs.checkpoints) == 0 || j.inFlight > 0 || j.syncing ||
		j.held != nil || j.prepare.busy && j.prepare.retryAt == 0 {
		s.stopStuckAt = s.mono + stopStuckNanos
		return
	}
	if s.stopStuckAt == 0 {
		s.stopStuckAt = s.mono + stopStuckNanos
	}
	// A disk that is only slow makes room with its writes to segments.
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
	if len(s.logs.checkpoints) > 0 { // nobody was told that they are durable
		s.logs.checkpoints, s.dropping, s.stopUnclean = nil, nil, true
	}
}

// stopStuckNanos is how long a stop waits for room in the journal.
const stopStuckNanos = 1e9

var errStopNoRoom = fmt.Errorf("the journal is full and the broker is shutting down: %w",
	core.ErrDiskFull)

// closeGroup fills the last group: the clean mark, and what is known durable and
// sealed of the logs in use, so that the next start need not find out.
func (s *Store) closeGroup(g *journalGroup) {
	g.closes, g.sync = true, true
	if len(s.refused) == 0 && !s.stopUnclean {
		// a log that could not be opened has yet to be recovered, with a term of its own
		g.flags = format.GroupClean
	}
	var entries []byte
	for _, l := range s.logs.active {
		if l.state != logServing || l.index == 0 {
			continue
		}
		if g.used+format.FrameHeaderBytes+len(entries)+format.CheckpointEntryBytes > int(s.journal.current.bytes-s.journal.position) ||
			g.used+format.FrameHeaderBytes+len(entries)+format.CheckpointEntryBytes > int(s.journal.groupBytesMax()) {
			break
		}
		c := l.checkpoint()
		entries = format.AppendCheckpoint(entries, &c)
		s.journal.touch(l, 0, 0)
	}
	if len(entries) > 0 {
		s.journal.addRecord(g, nil, format.FrameCheckpoint, 0, entries)
	}
}

// stopLog sees to it that nothing of a log is at risk; true when nothing is.
func (s *Store) stopLog(l *Log) bool {
	if l.state != logServing {
		return false
	}
	if l.writing.writer != nil || l.journal.groups > 0 {
		return false
	}
	if l.pending.count > 0 {
		// What waits for a disk that has failed gets one more try: it is stored, or it is
		// rolled back and answered. The clean mark says that no offset is in doubt.
		if l.writing.retryAt > 0 {
			l.writing.retryAt = 0
			s.logs.kick(l)
		}
		s.logs.requestSync(l)
		return false
	}
	// A tail that the journal holds stays there, unless reading it at the next start
	// would take long.
	if l.dirtyBytes >= copyForwardBytesMax && l.writing.retryAt <= s.mono && !s.full {
		s.logs.requestFlush(l, l.index)
		return false
	}
	if r := l.replica; r != nil && r.applied < l.index { // a stop does not wait for commits
		s.states.cancel(l)
		return !l.states.busy
	}
	if l.states.bytes >= stopStateBytesMin && !l.states.stopTaken && !s.full {
		l.states.stopTaken = true
		s.snapshots.take(l)
	}
	return !l.states.busy
}

// stopStateBytesMin is how many bytes of frames behind the last state are worth a
// new one at the stop.
const stopStateBytesMin = 1 << 20
