package segment

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// ReplicaOwner is the owner of a log with LogOptions.Replicated. Its state is that of the applied
// index: Replay is handed every frame, own or followed, once it is committed and durable here, and
// Snapshot is asked for what Restore and Replay have built.
type ReplicaOwner interface {
	LogOwner
	// Closed hands on each frame that was appended in the epoch which the log leads, in order, from
	// within Store.Flush. The frame lies in the slab; who retains that keeps a frame of
	// core.DirectWriteBytesMin or more intact.
	Closed(term core.Term, index core.Index, frame []byte, slab *core.Slab)
}

// logReplica is what only a replicated log has.
//
// Invariants: applied <= commit <= Log.index, and applied <= Log.durableIndex.
type logReplica struct {
	owner ReplicaOwner
	first core.Index // the entry that opened the epoch which it leads

	commit, applied             core.Index
	commitOffset, appliedOffset core.Offset // behind those entries
	unapplied                   unappliedFrames
	applying                    bool
	state                       *stateJob // that waits for its index to be applied

	promise Promise // the last that was asked for, or what the start has found
	suspect bool
	trustAt core.Index // the disk calls it suspect until this index is durable; 0 none

	// queued counts its checkpoints that wait for a group, unsynced those that are not durable.
	queued, unsynced int
	before           *Log // a dropped log of the same partition whose folder is still there
	paused           bool // its files are being changed: it takes no frame

	copy       *Copy // that is to take its place, until its folder is gone
	unreadable int   // pieces in a row that the device did not give
}

// closedFrame is a frame of which its owner has not been told yet.
type closedFrame struct {
	log   *Log
	frame []byte
	slab  *core.Slab // with a reference of its own
}

// Replicated says whether the log was opened with LogOptions.Replicated.
func (l *Log) Replicated() bool { return l.replica != nil }

// OpenEpoch appends the first entry of an epoch that this replica leads, also on a full disk. The
// log takes appends from here on, until the next Promise, Resign or roll-back.
func (s *Store) OpenEpoch(l *Log, term core.Term, payload []byte) (core.Index, error) {
	core.Assert(term > l.term && term <= core.TermMax, "an epoch is opened once, behind older ones")
	if err := s.takesFrames(l); err != nil {
		return 0, err
	}
	s.Resign(l)
	s.separate(l)
	before := l.term
	l.term, l.follows = term, false
	if err := s.appendFrame(l, format.FrameMembership, payload, core.DurabilitySync,
		frameOpening); err != nil {
		l.term, l.follows = before, true
		return 0, err
	}
	l.replica.first, l.reserveIndex = l.index, l.index
	s.appended(l, core.DurabilitySync, int64(len(payload)))
	return l.index, nil
}

// Resign ends the appends of a replicated log. What it has taken stays.
func (s *Store) Resign(l *Log) {
	l.follows = true
	if c := l.chunks.last(); c != nil && c.frameOpen {
		s.tails.closeFrame(c)
	}
}

// Follow appends a copy of a frame that another replica has written, and whose checksums the caller
// has verified. An error leaves everything as it was. A full disk refuses records only.
func (s *Store) Follow(l *Log, h *format.FrameHeader, payload []byte) error {
	if err := s.followable(l, h, payload); err != nil {
		return err
	}
	s.separate(l)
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
		c.maxTimestamp = max(c.maxTimestamp, format.PayloadMaxTimestamp(payload))
	case format.FrameControl:
		if start, err := format.ParseLogStart(payload); err == nil && start > l.start {
			l.trims = append(l.trims, trim{index: h.Index, start: min(start, l.end)})
		}
		level = core.DurabilitySync
	case format.FrameMembership:
		level = core.DurabilitySync
	}
	if h.Kind != format.FrameData {
		l.reserveIndex = h.Index
	}
	l.term = h.Term
	s.frameAdded(l, c, at, format.FrameHeaderBytes+len(payload), level, h.Next(), 0)
	if c.direct {
		s.tails.closeChunk(c)
		l.largeBytes += len(payload)
	}
	s.stats.AppendBytes += uint64(len(payload))
	s.appended(l, level, int64(len(payload)))
	l.replica.commitTo(impliedCommit(h.Kind, h.Index))
	return nil
}

// followable says why a frame of another replica cannot be appended.
func (s *Store) followable(l *Log, h *format.FrameHeader, payload []byte) error {
	if err := s.takesFrames(l); err != nil {
		return err
	}
	core.Assert(l.follows, "a log that leads follows nobody")
	if h.Partition != l.id.Partition || h.Index != l.index+1 || h.BaseOffset != l.end ||
		h.Term < max(l.term, 1) || h.Term > core.TermMax || int(h.Bytes) != len(payload) ||
		!format.FrameIndexed(h.Kind) {
		return fmt.Errorf("%w: %s of partition %d, index %d, term %d, offset %d behind index %d, term %d, offset %d",
			ErrFrameNonsense, h.Kind, h.Partition, h.Index, h.Term, h.BaseOffset, l.index, l.term,
			l.end)
	}
	if s.full && h.Kind == format.FrameData {
		return core.ErrDiskFull
	}
	return s.hasRoom(l)
}

// followChunk is the chunk for a frame of another replica; nil without memory. A large one gets its
// own, so that it can go straight to the segment.
func (s *Store) followChunk(l *Log, h *format.FrameHeader) *chunk {
	n := int(h.Bytes)
	if n < core.DirectWriteBytesMin ||
		h.Kind != format.FrameData && n <= s.journal.frameBytesMax() {
		return s.tails.chunk(l, format.FrameHeaderBytes+n)
	}
	end := int(format.AlignUp(int64(core.BatchRoomBytes + n)))
	slab := s.ports.Slabs.Get(end)
	if slab == nil {
		s.tails.evict(max(int64(end), relieveBytes))
		if slab = s.ports.Slabs.Get(end); slab == nil {
			return nil
		}
	}
	if c := l.chunks.last(); c != nil && c.state == chunkOpen {
		s.tails.closeChunk(c)
	}
	c := s.tails.newChunk(l, slab, 0, end)
	c.direct = true
	return c
}

// separate begins a new chunk for frames that have to wait for a checkpoint. The older ones must
// not wait with them: the journal may need them in the segment to make room for that checkpoint.
func (s *Store) separate(l *Log) {
	if c := l.chunks.last(); l.opening == l.index+1 && c != nil && c.state == chunkOpen {
		s.tails.closeChunk(c)
	}
}

// frameClosed takes note of the last frame in a chunk of a replicated log.
func (s *logLists) frameClosed(c *chunk, at int) {
	l, frame := c.log, c.slab.Bytes[at:c.used]
	l.replica.unapplied.push(l.owner, frame)
	if !l.follows {
		c.slab.Retain()
		s.closed = append(s.closed, closedFrame{l, frame, c.slab})
	}
}

// tellClosed hands the frames of this turn to the owners that still lead their epochs.
func (s *logLists) tellClosed() {
	for i := 0; i < len(s.closed); i++ { // an owner may append from within
		c := s.closed[i]
		if l, f := c.log, readFrameFields(c.frame); !l.follows && l.term == f.term {
			l.replica.owner.Closed(f.term, f.index, c.frame, c.slab)
		}
		c.slab.Release()
	}
	clear(s.closed)
	s.closed = s.closed[:0]
}

// lastTerm is the term of the log's last frame; 0 without one.
func (l *Log) lastTerm() core.Term {
	last, _ := l.epochs.Last()
	return last.Term
}
