package segment

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
)

// A replicated log gets frames either by leading an epoch or by following another replica.

// OpenEpoch appends the first entry of an epoch that this replica leads, even on a full disk. The
// log then accepts appends until the next Promise, StepDown or rollback.
func (s *Store) OpenEpoch(l *Log, term core.Term, payload []byte) (core.Index, error) {
	core.Assert(term > l.term && term <= core.TermMax, "a new epoch must be higher than all earlier epochs")
	if err := s.checkWritable(l); err != nil {
		return 0, err
	}
	s.StepDown(l)
	s.startChunkForCheckpoint(l)
	before := l.term
	l.term, l.following = term, false
	if err := s.appendFrame(l, format.FrameMembership, payload, core.DurabilitySync,
		frameOpening); err != nil {
		l.term, l.following = before, true
		return 0, err
	}
	l.replica.epochStart, l.reserveIndex = l.index, l.index
	s.accountAppend(l, core.DurabilitySync, int64(len(payload)))
	return l.index, nil
}

// StepDown stops a replicated log from accepting local appends. Existing entries are kept.
func (s *Store) StepDown(l *Log) {
	l.following = true
	s.tails.closeOpenFrame(l)
}

// AppendReplicated appends a copy of a frame from another replica. The caller must have verified
// its checksums. On error nothing changes. On a full disk only data frames are rejected, except
// as AllowBacklog allows.
func (s *Store) AppendReplicated(l *Log, h *format.FrameHeader, payload []byte) error {
	if err := s.checkFollow(l, h, payload); err != nil {
		return err
	}
	s.startChunkForCheckpoint(l)
	c := s.followChunk(l, h)
	if c == nil {
		s.stats.Busy++
		return ErrStoreBusy
	}
	own, at := *h, c.used
	own.Generation = l.generation
	own.Put(c.slab.Bytes[at:])
	copy(c.slab.Bytes[at+format.FrameHeaderBytes:], payload)
	level := l.options.Durability
	switch h.Kind {
	case format.FrameData:
		if s.full {
			s.space.backlogBytes += int64(format.FrameHeaderBytes + len(payload))
		}
		c.maxTimestamp = max(c.maxTimestamp, format.PayloadMaxTimestamp(payload))
		s.noteBatch(l, level, len(payload))
		s.journal.load.waiting++
		if _, rest, err := proto.NextBatch(payload); err == nil && len(rest) > 0 {
			s.journal.load.waiting++ // it only matters that there are several
		}
	case format.FrameControl:
		if start, err := format.ParseLogStart(payload); err == nil {
			l.addTrim(trim{index: h.Index, start: min(start, l.end), kind: format.ControlKindOf(payload)})
		}
		level = core.DurabilitySync
	case format.FrameMembership, format.FrameMarker, format.FrameManifest:
		level = core.DurabilitySync
	}
	if h.Kind != format.FrameData {
		l.reserveIndex = h.Index
		c.ranges += format.CountAborted(h.Kind, payload)
	}
	l.term = h.Term
	s.frameAdded(l, c, at, format.FrameHeaderBytes+len(payload), level, h.Next(), 0)
	if c.direct {
		s.tails.closeChunk(c)
		l.largeBytes += len(payload)
	}
	s.stats.AppendBytes += uint64(len(payload))
	s.accountAppend(l, level, int64(len(payload)))
	l.replica.commitTo(impliedCommit(h.Kind, h.Index))
	return nil
}

// AllowBacklog lets AppendReplicated store one data frame on a full disk, if some space is left.
func (l *Log) AllowBacklog(index core.Index) { l.replica.backlogIndex = index }

// checkFollow returns an error if a frame from another replica cannot be appended.
func (s *Store) checkFollow(l *Log, h *format.FrameHeader, payload []byte) error {
	if err := s.checkWritable(l); err != nil {
		return err
	}
	core.Assert(l.following, "only a follower's log may append replicated entries")
	if h.Partition != l.id.Partition || h.Index != l.index+1 || h.BaseOffset != l.end ||
		h.Term < max(l.term, 1) || h.Term > core.TermMax || int(h.Bytes) != len(payload) ||
		!format.FrameIndexed(h.Kind) {
		return fmt.Errorf("%w: a %s entry (partition %d, index %d, term %d, offset %d) cannot follow the end of the log (index %d, term %d, offset %d)",
			ErrFramesInconsistent, h.Kind, h.Partition, h.Index, h.Term, h.BaseOffset, l.index, l.term,
			l.end)
	}
	if s.full && h.Kind == format.FrameData {
		if h.Index != l.replica.backlogIndex {
			return core.ErrDiskFull
		}
		if !s.space.fitsBacklog(l, format.FrameHeaderBytes+len(payload)) {
			l.replica.backlogRejected = true
			s.logs.visitSoon(l)
			return core.ErrDiskFull
		}
		return s.checkCapacity(l, false)
	}
	// A full disk can keep the cache full indefinitely, because nothing can be flushed. Control
	// frames must still get through, as they do on a leader.
	if s.full && s.unsyncedFrames(l) < pendingFramesMax {
		return nil
	}
	if h.Kind == format.FrameData && s.overloads(l) {
		s.stats.Busy++
		return ErrStoreBusy
	}
	return s.checkCapacity(l, false)
}

// followChunk returns the chunk for a replicated frame, or nil if memory has run out. A large frame
// gets its own chunk, so that it can go straight to the segment.
func (s *Store) followChunk(l *Log, h *format.FrameHeader) *chunk {
	n := int(h.Bytes)
	if n < core.DirectWriteBytesMin ||
		h.Kind != format.FrameData && n <= s.journal.frameBytesMax() {
		return s.tails.chunk(l, format.FrameHeaderBytes+n)
	}
	end := int(format.AlignUp(int64(core.BatchRoomBytes + n)))
	s.tails.evictWhileCold(int64(end))
	slab := s.ports.Slabs.Get(end)
	if slab == nil {
		if slab = s.tails.reclaimSlab(end); slab == nil {
			return nil
		}
	}
	s.tails.closeOpenChunk(l)
	c := s.tails.newChunk(l, slab, 0, end)
	c.direct = true
	return c
}

// startChunkForCheckpoint starts a new chunk for frames that can't go to the segment until a
// checkpoint is durable. If older frames shared that chunk, they would be held back too. That could
// deadlock, because the journal may need the older frames flushed to make room for the checkpoint.
func (s *Store) startChunkForCheckpoint(l *Log) {
	if l.opening == l.index+1 {
		s.tails.closeOpenChunk(l)
	}
}

// AdvanceFollowerStart moves a follower's log start to an offset that the leader has committed, and
// reports whether there is anything to move. Normally a control frame moves the start, but a
// follower with a full disk cannot replicate as far as that frame. The start never moves past the
// applied entries. The move takes effect once a journal checkpoint has made it durable.
func (s *Store) AdvanceFollowerStart(l *Log, start core.Offset) bool {
	r := l.replica
	if start = min(start, r.appliedOffset); start <= l.start || s.checkWritable(l) != nil {
		return false
	}
	if r.pendingStart == 0 {
		r.pendingStart = start
		s.logs.checkpoint(checkpointWrite{log: l, done: func() {
			if r.pendingStart = 0; l.state != logDropped {
				l.start, l.trimmed = trim{start: start}.after(l.start, l.trimmed)
				l.retention.swept = false
				s.logs.visitSoon(l)
			}
		}})
	}
	return true
}

// MostlyBefore reports whether the log's segments hold records, and at least half of them are before
// an offset.
func (l *Log) MostlyBefore(offset core.Offset) bool {
	if len(l.segments) == 0 {
		return false
	}
	first := l.segments[0].header.BaseOffset
	return offset > first && 2*(offset-first) >= l.end-first
}
