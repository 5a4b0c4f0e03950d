package segment

import "github.com/pulsemq/pulsemq/core"

// Retention and trims both move the log start. The records that only retention has passed are expired: they
// are hidden from lookups, but a reader that knows their offsets can get them while they are stored.

// trimsMax limits how many changes of the log start offset can be pending at a time.
const trimsMax = 16

// after returns a log's start and its trimmed offset once the change has taken effect.
func (t trim) after(start, trimmed core.Offset) (core.Offset, core.Offset) {
	if !t.expiry {
		trimmed = max(trimmed, t.start)
	}
	return max(start, t.start), trimmed
}

// addTrim keeps a change until its frame is applied, unless it would have no effect.
func (l *Log) addTrim(t trim) {
	if start, trimmed := t.after(l.start, l.trimmed); start != l.start || trimmed != l.trimmed {
		l.trims = append(l.trims, t)
	}
}

// TrimmedOffset returns the offset below which a trim has deleted the records. Where the log can't tell a trim from
// retention, as below core.LevelHandover or in a copy without ExpiredInCopy, it assumes a trim.
func (l *Log) TrimmedOffset() core.Offset { return l.trimmed }

// ExpiredInCopy returns format.State.Expired for a copy or a restore point of the log. Only a log with a TTL passes it
// on. Any other copy would offer its expired records to readers, although it may lack them.
func (s *Store) ExpiredInCopy(l *Log) core.Offset {
	if l.options.TTLNanos == 0 || !s.hasLevel(core.LevelProgress) {
		return 0
	}
	return l.start - l.trimmed
}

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
