package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Retention and trims both move the log start. The records that only retention has passed are expired: they
// are hidden from lookups, but a reader that knows their offsets can get them while they are stored.

// trimsMax limits how many changes of the log start offset can be pending at a time.
const trimsMax = 16

// after returns a log's start and its trimmed offset once the change has taken effect.
func (t trim) after(start, trimmed core.Offset) (core.Offset, core.Offset) {
	if !t.kind.IsRetention() {
		trimmed = max(trimmed, t.start)
	}
	return max(start, t.start), trimmed
}

// knownAfter returns a log's KnownTrim once the change has taken effect.
func (t trim) knownAfter(known core.Offset) core.Offset {
	if t.kind == format.ControlTrim || t.kind == format.ControlEviction {
		return max(known, t.start)
	}
	return known
}

// addTrim keeps a change until its frame is applied, unless it would have no effect.
func (l *Log) addTrim(t trim) {
	if start, trimmed := t.after(l.start, l.trimmed); start != l.start || trimmed != l.trimmed ||
		t.knownAfter(l.knownTrim) != l.knownTrim {
		l.trims = append(l.trims, t)
	}
}

// TrimmedOffset returns the offset below which a trim has deleted the records. Where the log can't tell a trim from
// retention, as in a new copy or below core.LevelHandover, it assumes a trim.
func (l *Log) TrimmedOffset() core.Offset { return l.trimmed }

// KnownTrim returns the offset up to which a trim or an eviction is known to have deleted records, regardless of a TTL.
// It leaves out deletions whose cause the log can't tell.
func (l *Log) KnownTrim() core.Offset { return min(l.knownTrim, l.start) }

// ReadableOffset returns the first offset that Read.AlsoExpired can read. That is the beginning of the segment
// with the log start, unless a trim was later. A rewritten segment may lack its expired records, and doesn't count.
func (l *Log) ReadableOffset() core.Offset {
	from := max(l.trimmed, l.firstStored())
	for _, g := range l.segments {
		if g.header.BaseOffset > l.start {
			break
		}
		if from = max(from, g.header.BaseOffset); g.header.ReplacesNext != 0 {
			from = max(from, g.next)
		}
	}
	return min(from, l.start)
}

// applyTrims applies the trims that are now durable and committed.
func (s *logLists) applyTrims(l *Log) {
	n, reached := 0, l.AppliedIndex()
	for n < len(l.trims) && l.trims[n].index <= reached {
		l.start, l.trimmed = l.trims[n].after(l.start, l.trimmed)
		l.knownTrim = l.trims[n].knownAfter(l.knownTrim)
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
}

// startAt returns the log start and the trimmed offset that result from the frames up to an index. The result can be
// ahead of StartOffset, when a frame that moves the start is durable but the log's owner has not
// been notified yet.
func (l *Log) startAt(index core.Index) (start, trimmed core.Offset) {
	start, trimmed = l.start, l.trimmed
	for _, t := range l.trims {
		if t.index <= index {
			start, trimmed = t.after(start, trimmed)
		}
	}
	return start, trimmed
}

// knownTrimAt is like startAt, for KnownTrim.
func (l *Log) knownTrimAt(index core.Index) core.Offset {
	known := l.knownTrim
	for _, t := range l.trims {
		if t.index <= index {
			known = t.knownAfter(known)
		}
	}
	return known
}

// truncateTrims discards the trims whose frames were rolled back. Other frames will reuse their
// indexes, and must not trigger them.
func (l *Log) truncateTrims(next core.Index) {
	for n := len(l.trims); n > 0 && l.trims[n-1].index >= next; n-- {
		l.trims = l.trims[:n-1]
	}
}

// TrimIndex returns the index of the newest trim that has not taken effect yet, or 0.
func (l *Log) TrimIndex() core.Index {
	if n := len(l.trims); n > 0 {
		return l.trims[n-1].index
	}
	return 0
}
