package segment

import "github.com/pulsemq/pulsemq/core"

// trim is a move of the log start that is on its way to the disk.
type trim struct {
	index core.Index // of its control frame
	start core.Offset
}

// trimsMax bounds the moves of the log start in flight.
const trimsMax = 16

// trimmed applies the moves that have become durable, and committed; true when the start moved.
func (s *logLists) trimmed(l *Log) bool {
	n, reached := 0, l.durableIndex
	if l.replica != nil {
		reached = l.replica.applied
	}
	for n < len(l.trims) && l.trims[n].index <= reached {
		l.start = max(l.start, l.trims[n].start)
		n++
	}
	if n > 0 {
		l.trims = append(l.trims[:0], l.trims[n:]...)
		if len(l.trims) == 0 {
			l.trims = nil
		}
		l.retention.swept = false
		s.activate(l)
	}
	return n > 0
}

// startAt is the log start that the frames up to an index say. It is ahead of
// StartOffset while a move's frame is durable and the owner has not been told.
func (l *Log) startAt(index core.Index) core.Offset {
	start := l.start
	for _, t := range l.trims {
		if t.index <= index {
			start = max(start, t.start)
		}
	}
	return start
}

// cutTrims forgets the moves whose frames were rolled back: other frames get their
// indexes, and what those make durable is no move.
func (l *Log) cutTrims(next core.Index) {
	for n := len(l.trims); n > 0 && l.trims[n-1].index >= next; n-- {
		l.trims = l.trims[:n-1]
	}
}
