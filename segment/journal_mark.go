package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Recovery can tell a corrupt write from an unfinished one only if a later write records it as durable. A
// log that goes idle has no later write, so the journal adds a write mark with the log's durable index and
// offset (ADR 4).

const (
	// markNanos is how long a mark waits before it joins a group that is written anyway. A busy log thus
	// gets only one mark in that time.
	markNanos = 600e6

	// markAloneNanos is how long a mark waits before it gets a group of its own.
	markAloneNanos = 2 * markNanos

	// groupMarksMax limits the marks in one group, because producers wait for the same group.
	groupMarksMax = 512
)

// unmarkedLog is a log whose durable point has moved since its last mark.
type unmarkedLog struct {
	id    core.PartitionID // not a pointer, which would keep a dropped log in memory
	since int64            // monotonic
}

// markLater queues a mark for a log. Each log is in the queue at most once.
func (s *logLists) markLater(l *Log) {
	if !l.listed.unmarked {
		l.listed.unmarked = true
		s.unmarked.Push(unmarkedLog{l.id.Partition, s.mono})
	}
}

// markWaited reports whether the oldest queued mark has waited for the given time.
func (j *journal) markWaited(nanos int64) bool {
	return j.logs.unmarked.Len() > 0 && j.mono-j.logs.unmarked.Front().since >= nanos
}

// marksOverdue reports whether marks need a group of their own. A shutdown puts them in its last group.
func (j *journal) marksOverdue() bool { return !j.stopping && j.markWaited(markAloneNanos) }

// addDueMarks adds the marks that are due to a group, as long as its size stays within limit.
func (j *journal) addDueMarks(g *journalGroup, limit int) {
	if g.used == format.GroupHeaderBytes {
		if !j.marksOverdue() {
			return
		}
		// Unsynced writes get an fsync at their own time, and that covers this group too.
		g.sync = g.sync || j.synced == j.sequence
	} else if !j.marksOverdue() {
		limit = min(limit, int(format.AlignUp(int64(g.used)))) // the padding costs nothing
	}
	j.addMarks(g, min(limit, g.used+groupMarksMax*format.FrameHeaderBytes), markNanos)
}

// addMarks adds the marks that have waited for the given time, as long as the group's size stays within
// limit.
func (j *journal) addMarks(g *journalGroup, limit int, waited int64) {
	for g.used+format.FrameHeaderBytes <= limit && j.markWaited(waited) {
		l := j.logs.byID[j.logs.unmarked.Pop().id]
		if l == nil || !l.listed.unmarked {
			continue
		}
		l.listed.unmarked = false
		// A replica that is being truncated or replaced is queued again when its checkpoint is durable.
		if l.replica != nil && (l.replica.unsyncedCheckpoints > 0 || l.swapping()) {
			continue
		}
		j.addRecord(g, l, format.FrameWriteMark, l.durableIndex, nil)
	}
}
