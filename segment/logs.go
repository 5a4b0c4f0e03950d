package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
)

// tickLogsMax bounds how many logs one Tick looks at; it goes round.
const tickLogsMax = 512

// logLists are the logs of a store, and those that wait for something.
type logLists struct {
	*environment
	space  *freeSpace
	states *stateJobs

	byID        map[core.PartitionID]*Log
	placing     []*Log // with frames that are neither in the journal nor with the writer
	unsynced    []*Log // with batch or none frames at risk
	kicked      []*Log // whose writer may have something to do
	failed      []*Log // that return to their durable point
	active      []*Log // that hold memory or files
	usedAt      int64  // monotonic, when a log was last activated or kicked
	journalSync bool   // what the journal has written is to be synced

	checkpoints []checkpointWrite // not yet in a group
	closed      []closedFrame
}

// requestSyncAll asks for every frame of the log to become durable, also those that
// wait for the writer or for the choice of their way. Frames that it covers and
// that went through the journal cost a sync again when they reach the segment, so
// it is for the rare frame that must be durable behind others that need not be.
func (s *logLists) requestSyncAll(l *Log) {
	s.requestSync(l)
	l.writing.syncIndex = l.index
}

// requestSync asks for what the log has written to become durable. It is repeated
// by Tick for what is written later.
func (s *logLists) requestSync(l *Log) {
	if l.pending.count == 0 {
		return
	}
	s.journalSync = true
	if last := l.lastIssued(); last > l.sealed.Index {
		l.writing.syncIndex = max(l.writing.syncIndex, last)
		s.kick(l)
	}
}

// requestFlush asks for the log's frames up to an index to be in the segment, synced.
func (s *logLists) requestFlush(l *Log, upTo core.Index) {
	if upTo <= l.sealed.Index {
		return
	}
	l.writing.flushIndex = max(l.writing.flushIndex, upTo)
	l.writing.syncIndex = max(l.writing.syncIndex, upTo)
	s.kick(l)
}

// activate puts a log among those that Tick looks at: it holds memory or files.
func (s *logLists) activate(l *Log) {
	s.usedAt = s.mono
	if !l.listed.active {
		l.listed.active = true
		s.active = append(s.active, l)
	}
}

// kick notes that a log's writer may have something to do. The work itself is
// done once per turn.
func (s *logLists) kick(l *Log) {
	s.usedAt = s.mono
	if !l.listed.kicked {
		l.listed.kicked = true
		s.kicked = append(s.kicked, l)
	}
}

// fail begins the return of a log to its durable point, after something failed on
// the way to its segment.
func (s *logLists) fail(l *Log, err error) {
	if errors.Is(err, core.ErrDiskFull) {
		s.space.exhausted(err)
	} else {
		s.log.Error("a segment write failed; the partition returns to its durable point", "log",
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
