package segment

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// What a replicated log may have appended and not applied; beyond it appends answer ErrStoreBusy.
const (
	// unappliedFramesMax is part of the format, because impliedCommit relies on it: no release may
	// let a leader run further ahead.
	unappliedFramesMax       = 8192
	unappliedExcerptBytesMax = 8 << 20
	uncommittedBytesMax      = 64 << 20
)

// impliedCommit is what the mere existence of a frame says to be committed: its leader would not
// have taken it otherwise. That bounds what followers and recovery keep while nobody tells them a
// commit index. An epoch's first entry is taken at any time, and says nothing.
func impliedCommit(kind format.FrameKind, index core.Index) core.Index {
	if kind == format.FrameMembership || index <= unappliedFramesMax {
		return 0
	}
	return index - unappliedFramesMax
}

// Commit says that the entries of a replicated log stay, up to an index. A lower one than before
// changes nothing. What is durable of them is applied at once: the owner hears Replay and Advanced
// from within.
func (s *Store) Commit(l *Log, index core.Index) {
	if l.state == logDropped {
		return
	}
	l.replica.commitTo(index)
	if s.logs.apply(l) {
		l.owner.Advanced(l)
	}
}

// CommitIndex is the last entry of a replicated log that is known to stay. It falls only with the
// log's end, when a failed write takes entries that other replicas hold.
func (l *Log) CommitIndex() core.Index { return l.replica.commit }

// CommitOffset is the offset behind that entry.
func (l *Log) CommitOffset() core.Offset { return l.replica.commitOffset }

// AppliedIndex is the last entry that the owner was handed: committed, and durable here.
func (l *Log) AppliedIndex() core.Index { return l.replica.applied }

func (r *logReplica) commitTo(index core.Index) {
	u := &r.unapplied
	for ; u.committed < len(u.frames) && u.frames[u.committed].Index <= index; u.committed++ {
		f := &u.frames[u.committed]
		r.commit, r.commitOffset = f.Index, f.Next()
		u.uncommittedBytes -= int64(f.Bytes)
	}
}

// apply hands the owner what is committed and durable; false when there is nothing.
func (s *logLists) apply(l *Log) bool {
	r := l.replica
	if r.applying || l.state == logDropped {
		return false
	}
	r.applying = true
	u, before := &r.unapplied, r.applied
	for u.head < u.committed && u.frames[u.head].Index <= l.durableIndex {
		f, excerpt := u.pop()
		r.applied, r.appliedOffset = f.Index, f.Next()
		l.owner.Replay(&f.FrameHeader, excerpt)
		if r.state != nil && r.state.State.Index == r.applied {
			s.states.applied(l)
		}
	}
	r.applying = false
	if r.applied == before {
		return false
	}
	u.compact()
	s.trimmed(l)
	s.activate(l)
	return true
}

// tooFarAhead says whether a leader has to wait until more of its log is applied. From half of a
// bound on it asks for a sync, which a topic of low durability might not get for long.
func (s *logLists) tooFarAhead(l *Log) bool {
	u := &l.replica.unapplied
	excerpts := len(u.excerpts) - u.excerptAt
	if excerpts >= unappliedExcerptBytesMax/2 {
		s.requestSync(l)
	}
	return l.index-l.replica.applied >= unappliedFramesMax ||
		excerpts >= unappliedExcerptBytesMax || u.uncommittedBytes >= uncommittedBytesMax
}

// unappliedFrames keeps what Replay needs of the frames behind the applied index, so that their
// chunks may leave memory. Their indexes have gaps only where recovery has found damage.
//
// Invariant: head <= committed <= len(frames).
type unappliedFrames struct {
	frames           []unappliedFrame
	head             int // the first that is not applied
	committed        int // the first that is not committed
	excerpts         []byte
	excerptAt        int // of the frame at head
	uncommittedBytes int64
}

type unappliedFrame struct {
	format.FrameHeader
	excerptBytes int
}

// push takes a whole frame, of which the owner picks its excerpt.
func (u *unappliedFrames) push(owner LogOwner, frame []byte) {
	u.keep(readFrameHeader(frame), nil)
	f, at := &u.frames[len(u.frames)-1], len(u.excerpts)
	u.excerpts = owner.Excerpt(u.excerpts, &f.FrameHeader, frame[format.FrameHeaderBytes:])
	f.excerptBytes = len(u.excerpts) - at
}

// keep takes a frame whose excerpt is known.
func (u *unappliedFrames) keep(h format.FrameHeader, excerpt []byte) {
	u.frames = append(u.frames, unappliedFrame{h, len(excerpt)})
	u.excerpts = append(u.excerpts, excerpt...)
	u.uncommittedBytes += int64(h.Bytes)
}

// pop gives the oldest frame; it is good until compact.
func (u *unappliedFrames) pop() (*unappliedFrame, []byte) {
	f, at := &u.frames[u.head], u.excerptAt
	u.head++
	u.excerptAt += f.excerptBytes
	return f, u.excerpts[at:u.excerptAt:u.excerptAt]
}

// compact uses the room of applied frames again, once they are the greater part.
func (u *unappliedFrames) compact() {
	if 2*u.head < len(u.frames) {
		return
	}
	u.frames = append(u.frames[:0], u.frames[u.head:]...)
	u.excerpts = append(u.excerpts[:0], u.excerpts[u.excerptAt:]...)
	u.committed -= u.head
	u.head, u.excerptAt = 0, 0
}

// lastBefore is the last entry below an index that is not applied, or else the applied one, and the
// offset behind it.
func (r *logReplica) lastBefore(next core.Index) (core.Index, core.Offset) {
	u := &r.unapplied
	for i := len(u.frames) - 1; i >= u.head; i-- {
		if f := &u.frames[i]; f.Index < next {
			return f.Index, f.Next()
		}
	}
	return r.applied, r.appliedOffset
}

// cut forgets the frames from an index on.
func (r *logReplica) cut(next core.Index) {
	u := &r.unapplied
	for n := len(u.frames) - 1; n >= u.head && u.frames[n].Index >= next; n-- {
		if n >= u.committed {
			u.uncommittedBytes -= int64(u.frames[n].Bytes)
		}
		u.excerpts = u.excerpts[:len(u.excerpts)-u.frames[n].excerptBytes]
		u.frames = u.frames[:n]
	}
	if r.commit >= next {
		u.committed = len(u.frames)
		r.commit, r.commitOffset = r.lastBefore(next)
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
