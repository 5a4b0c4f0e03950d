package segment

import "github.com/pulsemq/pulsemq/core"

// trimsMax limits how many changes of the log start offset can be pending at a time.
const trimsMax = 16

// applyTrims applies the trims that are now durable and committed, and reports whether there were
// any.
func (s *logLists) applyTrims(l *Log) bool {
	n, reached := 0, l.AppliedIndex()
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
		s.visitSoon(l)
	}
	return n > 0
}

// startAt returns the log start that results from the frames up to an index. The result can be
// ahead of StartOffset, when a frame that moves the start is durable but the log's owner has not
// been notified yet.
func (l *Log) startAt(index core.Index) core.Offset {
	start := l.start
	for _, t := range l.trims {
		if t.index <= index {
			start = max(start, t.start)
		}
	}
	return start
}

// truncateTrims discards the trims whose frames were rolled back. Other frames will reuse their
// indexes, and must not trigger them.
func (l *Log) truncateTrims(next core.Index) {
	for n := len(l.trims); n > 0 && l.trims[n-1].index >= next; n-- {
		l.trims = l.trims[:n-1]
	}
}

// StartBySize returns the highest log start that retention by size has chosen since the log was opened, or 0.
func (l *Log) StartBySize() core.Offset { return l.retention.bySize }

// TrimIndex returns the index of the newest trim that has not taken effect yet, or 0.
func (l *Log) TrimIndex() core.Index {
	if n := len(l.trims); n > 0 {
		return l.trims[n-1].index
	}
	return 0
}
