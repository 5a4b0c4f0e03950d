package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// rollBackFailed rolls failed logs back to their durable point once they have no I/O in flight.
// Frames in the journal are fsynced first, so they are kept.
func (s *Store) rollBackFailed() {
	kept := s.logs.failed[:0]
	for _, l := range s.logs.failed {
		switch {
		case l.state != logFailing:
			l.listed.failed = false
		case l.writing.writer != nil || l.journal.groups > 0:
			kept = append(kept, l)
		case l.journal.unsynced:
			s.logs.journalSync = true
			kept = append(kept, l)
		default:
			l.listed.failed = false
			s.rollBack(l)
		}
	}
	clear(s.logs.failed[len(kept):])
	s.logs.failed = kept
}

// rollBack discards every frame after the durable point and starts a new generation. If nothing was
// lost or written, it keeps the current generation, so that retries on a full disk do not keep
// raising the term.
//
// Durable frames that are missing from the segment are still in the journal and in memory. Those
// frames are copied to a new segment with their original generation.
func (s *Store) rollBack(l *Log) {
	err, next := l.failure, l.durableIndex+1
	s.states.cancel(l)
	lost := l.index >= next
	l.lost = lost
	notify := lost || !errors.Is(err, core.ErrDiskFull)
	if r := l.replica; r != nil {
		l.following = l.following || notify
		acked := l.writtenIndex >= next && l.options.Durability != core.DurabilitySync
		r.suspect, r.trustAt = r.suspect || r.trustAt != 0 || acked, 0
	}
	s.truncateToDurable(l)
	// The segment's contents after its durable point can't be trusted. After a failed write, the
	// data may be missing, and continuing in this segment would leave a hole. After a failed fsync
	// or open, the frames may be there, and rewriting them in this segment would duplicate them.
	g := l.active()
	ended := g != nil && g.lastIndex > l.sealed.Index
	if lost || ended { // otherwise no index is written twice, so the generation can stay
		l.generation++
		l.generationStart = next
		s.reopened(l)
	}
	if ended {
		s.endFailedSegment(l)
	}
	l.failure = nil
	l.writing.retryAt = s.mono + writerRetryNanos
	l.state = logServing
	if notify {
		l.owner.RolledBack(l, l.end, err)
	}
	s.logs.kick(l)
}

// truncateToDurable discards the frames after the durable point.
func (s *Store) truncateToDurable(l *Log) {
	next := l.durableIndex + 1
	l.pending.truncate(next)
	l.truncateTrims(next)
	l.retention.expiry = expiryPoint{}
	s.tails.truncate(l, next)
	if l.placed >= next {
		s.journal.truncate(l, l.durableIndex)
	}
	l.index, l.end = l.durableIndex, l.durable
	l.writtenIndex, l.written = l.durableIndex, l.durable
	l.placed, l.largeBytes, l.placeSync = min(l.placed, l.index), 0, false
	l.reserveIndex = min(l.reserveIndex, l.index)
	l.writing.flushIndex, l.writing.syncIndex = min(l.writing.flushIndex, l.index),
		min(l.writing.syncIndex, l.index)
	l.unsynced, l.unsyncedSince = 0, 0
	l.epochs.Truncate(next)
	if l.applier != nil {
		l.applier.truncate(next)
	}
	if l.replica != nil {
		l.replica.epochStart = min(l.replica.epochStart, l.index)
		l.term = l.lastTerm()
	}
}

// endFailedSegment ends the active segment at its last durable frame.
func (s *Store) endFailedSegment(l *Log) {
	g := l.active()
	if l.sealed.Segment == g.header.Segment {
		g.position, g.lastIndex, g.next = l.sealed.Position, l.sealed.Index, l.sealed.NextOffset
	} else {
		g.position, g.lastIndex, g.next = format.FileHeaderBytes, g.header.BaseIndex-1,
			g.header.BaseOffset
	}
	// The index may refer to discarded frames. It is rebuilt on demand.
	g.index, g.indexFrom, g.statsKnown = nil, 0, false
	s.positions.invalidate(g)
	if g.empty() {
		l.segments = l.segments[:len(l.segments)-1]
		s.removals.removeSegment(g)
		return
	}
	l.writing.rollWanted = true
}
