package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
)

// tickLogsMax limits how many logs one Tick visits. The next Tick continues round-robin.
const tickLogsMax = 512

// logLists holds a store's logs and the lists of logs with pending work.
type logLists struct {
	*environment
	space  *freeSpace
	states *stateJobs

	byID        map[core.PartitionID]*Log
	placing     []*Log // have frames not yet passed to the journal or the writer
	unsynced    []*Log // have unsynced frames with durability batch or none
	kicked      []*Log // may have work for their writer
	failed      []*Log // are rolling back to their durable point
	active      []*Log // hold memory or files
	soon        []*Log // are visited by the next Tick, ahead of their turn
	usedAt      int64  // monotonic, when a log was last activated or kicked
	journalSync bool   // the journal's completed writes need an fsync

	// unsyncedCheckAt is when Tick next examines the unsynced logs. It is monotonic, and never after
	// a log's flush deadline.
	unsyncedCheckAt int64

	writeback   writeback
	checkpoints []checkpointWrite // not yet in a group
	closed      []closedFrame
	unmarked    core.Queue[unmarkedLog] // oldest first
}

// requestSyncAll requests that all of the log's frames become durable, including those not yet
// written or assigned to a journal group or segment. This is expensive: frames that go through the
// journal are fsynced a second time when they reach the segment. Use it only in rare cases, such as
// when a frame with durability sync follows frames with a weaker durability.
func (s *logLists) requestSyncAll(l *Log) {
	s.requestSync(l)
	l.writing.syncIndex = l.index
}

// requestSync requests an fsync of the data that the log has written so far. Tick repeats the
// request for later writes.
func (s *logLists) requestSync(l *Log) {
	if l.pending.count == 0 {
		return
	}
	s.journalSync = true
	if last := l.lastIssuedIndex(); last > l.sealed.Index {
		l.writing.syncIndex = max(l.writing.syncIndex, last)
		s.kick(l)
	}
}

// requestFlush requests that the frames up to an index be written to the segment and fsynced.
func (s *logLists) requestFlush(l *Log, upTo core.Index) {
	if upTo <= l.sealed.Index {
		return
	}
	l.writing.flushIndex = max(l.writing.flushIndex, upTo)
	l.writing.syncIndex = max(l.writing.syncIndex, upTo)
	s.kick(l)
}

// activate adds a log that holds memory or files to the list that Tick visits.
func (s *logLists) activate(l *Log) {
	s.usedAt = s.mono
	if !l.listed.active {
		l.listed.active = true
		s.active = append(s.active, l)
	}
}

// visitSoon activates a log and makes the next Tick visit it.
func (s *logLists) visitSoon(l *Log) {
	s.activate(l)
	if !l.listed.soon {
		l.listed.soon = true
		s.soon = append(s.soon, l)
	}
}

// kick schedules a log's writer to check for work during Flush.
func (s *logLists) kick(l *Log) {
	s.usedAt = s.mono
	if !l.listed.kicked {
		l.listed.kicked = true
		s.kicked = append(s.kicked, l)
	}
}

// fail starts rolling a log back to its durable point after an error in writing its segment.
func (s *logLists) fail(l *Log, err error) {
	if errors.Is(err, core.ErrDiskFull) {
		s.space.markFull(err)
	} else {
		s.log.Error("a segment write failed; rejecting the partition's unacknowledged writes", "log",
			l.id.String(), "error", err)
	}
	if l.state == logDropped {
		return
	}
	l.failure = err
	l.state = logFailing
	if !l.listed.failed {
		l.listed.failed = true
		s.failed = append(s.failed, l)
	}
}
