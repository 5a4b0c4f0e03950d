package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Trim deletes the records before an offset, including expired ones. It rejects an offset past the log's end,
// and ignores one that an earlier trim covers.
func (s *Store) Trim(l *Log, before core.Offset) error {
	if before > l.end {
		return &RangeError{Offset: before, Start: l.start, End: l.end}
	}
	start, trimmed := l.startAt(l.index)
	if before <= trimmed {
		return nil
	}
	if len(l.trims) >= trimsMax {
		return ErrStoreBusy
	}
	kind := format.ControlLogStart
	// Metadata recovery can trim its log before a migration has raised the feature level.
	if before > start && !l.options.Mirror && s.hasLevel(core.LevelProgress) {
		kind = format.ControlTrim
	}
	return s.moveStart(l, trim{start: before, kind: kind})
}

// SetLogStart moves the log start for retention, or repeats it.
func (s *Store) SetLogStart(l *Log, start core.Offset) error {
	kind := format.ControlExpiry
	if start > l.start && l.options.Evicts && s.hasLevel(core.LevelSafeDefaults) {
		kind = format.ControlEviction
	}
	return s.moveStart(l, trim{start: start, kind: kind})
}

// moveStart appends a control frame that sets the log start. Once the frame is durable,
// StartOffset moves and the owner's Advanced is called. It works on a full disk, because the frame
// uses the journal's reserve. In a replicated log the start moves when the frame is applied, and a
// leader cannot move it until its epoch's first entry is applied.
func (s *Store) moveStart(l *Log, t trim) error {
	if r := l.replica; r != nil && !l.following && r.applied < r.epochStart {
		return ErrStoreBusy
	}
	var room [format.ControlLogStartBytes]byte
	kind := t.kind
	if kind == format.ControlExpiry && !s.storesExpiry() {
		kind = format.ControlLogStart
	}
	payload := format.AppendControl(room[:0], kind, t.start)
	if err := s.AppendControl(l, format.FrameControl, payload, core.DurabilitySync, true); err != nil {
		return err
	}
	t.index = l.index
	l.addTrim(t)
	return nil
}

// storesExpiry reports whether the feature level can store that retention, and not a trim, moved the log start.
// That is false only during a migration, when retention may still shorten the metadata's log.
func (s *environment) storesExpiry() bool { return s.hasLevel(core.LevelHandover) }

// applyRetention applies the log's age and size limits.
func (s *Store) applyRetention(l *Log) {
	if l.openNeeded && l.index == 0 {
		return
	}
	s.tails.closeOpenFrame(l) // retention reads the append time from the frame's header
	s.retention.rollByAge(l)
	if len(l.trims) == 0 && !l.following {
		start := l.start
		if !l.options.Compact || l.options.AlsoDelete {
			start = max(s.retention.targetStart(l), l.startAfterCopies())
		}
		if start > l.start && s.ports.Replicas.Retain(s, l, start) != nil {
			return
		}
		s.rollForCompaction(l)
	}
	l.retention.swept = false
}

// rollForCompaction rolls the segments of an idle log that has a compaction deadline, so that its
// last records become compactable. A segment rolls only when a frame is written, so the leader
// appends a control frame that repeats the current log start. The followers get that frame too.
func (s *Store) rollForCompaction(l *Log) {
	g, r := l.active(), &l.retention
	if r.forcedEnd != l.end {
		r.forcedEnd, r.forcedRolls = l.end, 0
	}
	if !l.options.hasCompactionDeadline() || l.end == 0 || r.forcedRolls >= deadlineRolls ||
		g == nil || g.rollAt == 0 || s.mono < g.rollAt {
		return
	}
	// Compaction needs a state file in each of the new segments.
	busy := l.states.busy || len(l.trims) > 0 || l.issued < l.chunks.len() ||
		l.writing.writer != nil || s.full
	if busy || s.ports.Replicas.Retain(s, l, l.start) != nil {
		return
	}
	r.forcedRolls++
	l.writing.rollWanted = true
	s.logs.requestFlush(l, l.index)
}

// sweep frees as much of the space before the log start as is possible now, and offloads.
func (s *Store) sweep(l *Log) {
	l.retention.swept = true
	size := l.SizeBytes()
	s.retention.removeTrimmed(l)
	s.space.trimmedBytes += size - l.SizeBytes()
	if l.trimAwaitsState() {
		s.saveState(l)
	}
	s.rollTrimmed(l)
	s.offload(l)
}

// trimAwaitsState reports whether the first segment is before the log start, but recovery still needs it.
// Every roll requests a state file, but a crash loses that request.
func (l *Log) trimAwaitsState() bool {
	return l.start > 0 && len(l.segments) > 1 && l.segments[1].header.BaseOffset <= l.start && !l.restorable(0)
}

// rollTrimmed rolls the active segment when most of its records are before the log start, so that
// its file can be removed.
func (s *Store) rollTrimmed(l *Log) {
	if g := l.active(); g != nil && g.mostlyBefore(l.start) {
		s.rollNow(l)
	}
}

// mostlyBefore reports whether enough of a segment's records are before an offset to make it worth rolling.
func (g *segment) mostlyBefore(offset core.Offset) bool {
	records, before := g.next-g.header.BaseOffset, min(offset, g.next)-g.header.BaseOffset
	return records > 0 && (before == records || 2*before >= records && g.bytes() >= rollTrimmedBytesMin)
}

// rollNow rolls the active segment. A new segment needs a first entry. If none is waiting to be
// written, the leader appends one that repeats the current log start.
func (s *Store) rollNow(l *Log) {
	g := l.active()
	if g.ended {
		return
	}
	if l.openNeeded { // only an append opens the term, and an idle log may never get one
		_ = s.ports.Replicas.Retain(s, l, l.start) // the next sweep tries again
	}
	busy := l.openNeeded || l.opening != 0 || len(l.trims) > 0 || l.writing.writer != nil ||
		g.releasingExtent
	if busy || s.full && !s.preallocator.release(g) {
		// On a full disk, the next segment needs the space that this one has preallocated.
		l.retention.swept = false
		return
	}
	if l.issued == l.chunks.len() && !l.following && s.ports.Replicas.Retain(s, l, l.start) != nil {
		return
	}
	l.writing.rollWanted = true
	s.logs.requestFlush(l, l.index)
}
