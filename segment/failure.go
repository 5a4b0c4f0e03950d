package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// settleFailed returns failed logs to their durable point once nothing of them is
// in flight. What the journal holds is kept: it is synced first.
func (s *Store) settleFailed() {
	kept := s.logs.failed[:0]
	for _, l := range s.logs.failed {
		if l.state != logFailing {
			l.listed.failed = false
			continue
		}
		if l.writing.writer != nil || l.journal.groups > 0 {
			kept = append(kept, l)
			continue
		}
		if l.journal.unsynced {
			s.logs.journalSync = true
			kept = append(kept, l)
			continue
		}
		l.listed.failed = false
		s.rollBack(l)
	}
	clear(s.logs.failed[len(kept):])
	s.logs.failed = kept
}

// rollBack forgets every frame behind the durable point and begins a new generation, unless
// nothing was lost and nothing was written: a disk that stays full does not raise the term with
// each try. Frames at or below it that the segment does not hold durably are in the journal and in
// memory; they go to a new segment as copies, which keep their generation.
func (s *Store) rollBack(l *Log) {
	err, next := l.failure, l.durableIndex+1
	s.states.cancel(l)
	lost := l.index >= next
	tell := lost || !errors.Is(err, core.ErrDiskFull)
	if r := l.replica; r != nil {
		l.follows = l.follows || tell
		acked := l.writtenIndex >= next && l.options.Durability != core.DurabilitySync
		r.suspect, r.trustAt = r.suspect || r.trustAt != 0 || acked, 0
	}
	s.cutToDurable(l)
	// Nobody knows what the segment holds behind its durable point: nothing, after a
	// failed write, or what is to be written again, when its sync or its opening
	// failed. Going on in it would leave a hole, or frames that are there twice.
	g := l.active()
	ended := g != nil && g.lastIndex > l.sealed.Index
	if lost || ended { // else no index is written twice, and everything goes on as it was
		l.generation++
		l.generationStart = next
		s.reopened(l)
	}
	if ended {
		s.endFailed(l)
	}
	l.failure = nil
	l.writing.retryAt = s.mono + writerRetryNanos
	l.state = logServing
	if tell {
		l.owner.RolledBack(l, l.end, err)
	}
	s.logs.kick(l)
}

// cutToDurable forgets the frames behind the durable point.
func (s *Store) cutToDurable(l *Log) {
	next := l.durableIndex + 1
	l.pending.cut(next)
	l.cutTrims(next)
	l.retention.aged = agePoint{}
	s.tails.cut(l, next)
	l.index, l.end = l.durableIndex, l.durable
	l.writtenIndex, l.written = l.durableIndex, l.durable
	l.placed, l.largeBytes, l.placeSync = min(l.placed, l.index), 0, false
	l.reserveIndex = min(l.reserveIndex, l.index)
	l.writing.flushIndex, l.writing.syncIndex = min(l.writing.flushIndex, l.index),
		min(l.writing.syncIndex, l.index)
	l.unsynced, l.unsyncedSince = 0, 0
	l.epochs.Truncate(next)
	if l.replica != nil {
		l.replica.cut(next)
		l.replica.first = min(l.replica.first, l.index)
		l.term = l.lastTerm()
		s.journal.cut(l, l.index)
	}
}

// endFailed ends the active segment at what is durable in it.
func (s *Store) endFailed(l *Log) {
	g := l.active()
	if g == nil {
		return
	}
	if l.sealed.Segment == g.header.Segment {
		g.position, g.lastIndex, g.next = l.sealed.Position, l.sealed.Index, l.sealed.NextOffset
	} else {
		g.position, g.lastIndex, g.next = format.FileHeaderBytes, g.header.BaseIndex-1,
			g.header.BaseOffset
	}
	// The index may speak of frames that do not count; it is built again when it is asked for.
	g.index, g.indexFrom, g.learned = nil, 0, false
	s.trails.forget(g)
	if g.empty() {
		l.segments = l.segments[:len(l.segments)-1]
		s.removals.segment(g)
		return
	}
	l.writing.rollWanted = true
}
