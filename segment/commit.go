package segment

import (
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Limits on a replicated log's unapplied entries. Beyond them and the headroom, appends return ErrStoreBusy.
const (
	// unappliedFramesMax is how many entries a leader may append beyond its applied index. It is
	// part of the format, because impliedCommit relies on it: no release may allow more.
	unappliedFramesMax       = 8192
	unappliedExcerptBytesMax = 8 << 20
	uncommittedBytesMax      = 64 << 20
)

// impliedCommit returns an index that must be committed if a log entry exists at the given index. A
// leader accepts an entry only within unappliedFramesMax of its applied index, so anything further
// back is committed. Followers and recovery use this to limit how much they buffer before they
// learn the commit index. The first entry of an epoch is exempt from the leader's limit, so it
// implies nothing.
func impliedCommit(kind format.FrameKind, index core.Index) core.Index {
	if kind == format.FrameMembership || index <= unappliedFramesMax {
		return 0
	}
	return index - unappliedFramesMax
}

// Commit advances the commit index of a replicated log. A lower index is ignored. Committed entries
// that are durable are applied immediately: the owner's Replay and Advanced are called before
// Commit returns.
func (s *Store) Commit(l *Log, index core.Index) {
	if l.state == logDropped {
		return
	}
	l.replica.commitTo(index)
	if s.logs.apply(l) {
		l.owner.Advanced(l)
	}
}

// CommitIndex returns the last index of a replicated log that is known to be committed. It
// decreases only when a failed write shortens the local log, losing entries that other replicas
// still have.
func (l *Log) CommitIndex() core.Index { return l.replica.commit }

// CommitOffset returns the offset after the entry at CommitIndex.
func (l *Log) CommitOffset() core.Offset { return l.replica.commitOffset }

// AppliedIndex returns the last index that is committed and locally durable.
func (l *Log) AppliedIndex() core.Index {
	if l.replica == nil {
		return l.durableIndex
	}
	return l.replica.applied
}

// TransactionsAppliedBelow returns an offset below which every transactional batch is applied. It is
// math.MaxInt64 if they all are.
func (l *Log) TransactionsAppliedBelow() core.Offset {
	if r := l.applier; r.unapplied.hasTransactional() {
		return max(r.appliedOffset, r.unapplied.transactionalFrom)
	}
	return math.MaxInt64
}

// AwaitsMarkerSync reports whether a replicated log has a transaction marker that is not durable
// yet. Markers are fsynced at every durability level, so the replica must not acknowledge it before.
func (l *Log) AwaitsMarkerSync() bool { return l.durableIndex < l.applier.unapplied.lastMarker }

func (r *logApplier) commitTo(index core.Index) {
	u := &r.unapplied
	for ; u.committed < len(u.frames) && u.frames[u.committed].Index <= index; u.committed++ {
		f := &u.frames[u.committed]
		r.commit, r.commitOffset = f.Index, f.Next()
		u.uncommittedBytes -= int64(f.Bytes)
	}
}

// apply passes committed, durable entries to the owner and reports whether there were any.
func (s *logLists) apply(l *Log) bool {
	r := l.applier
	if r.applying || l.state == logDropped {
		return false
	}
	if l.replica == nil {
		r.commitTo(l.durableIndex)
	}
	r.applying = true
	u, before := &r.unapplied, r.applied
	for u.head < u.committed && u.frames[u.head].Index <= l.durableIndex {
		f, excerpt := u.pop()
		r.applied, r.appliedOffset = f.Index, f.Next()
		if f.Kind == format.FrameData {
			r.dataBytes += format.FrameHeaderBytes + int64(f.Bytes)
		}
		l.owner.Replay(&f.FrameHeader, excerpt)
		if r.pendingSnapshot != nil && r.pendingSnapshot.State.Index == r.applied {
			s.states.applied(l)
		}
	}
	r.applying = false
	if r.applied == before {
		return false
	}
	u.compact()
	s.applyTrims(l)
	s.activate(l)
	return true
}

// overApplyLimit reports whether a leader must wait until more of its log is applied. One limit is
// on the size of excerpts, the parts of unapplied entries that are kept for Replay. When they reach
// half of that limit, overApplyLimit requests an fsync. Entries are applied only once they are
// durable, and a low-durability topic might otherwise not be fsynced for a long time.
func (s *logLists) overApplyLimit(l *Log, control bool) bool {
	u := &l.replica.unapplied
	excerpts := len(u.excerpts) - u.excerptAt
	if excerpts >= unappliedExcerptBytesMax/2 {
		s.requestSync(l)
	}
	return l.index-l.replica.applied >= unappliedFramesMax || excerpts >= unappliedExcerptBytesMax ||
		l.uncommittedHeadroom.rejects(u.uncommittedBytes >= uncommittedBytesMax, control)
}

// unappliedFrames keeps the data that Replay needs for frames after the applied index, so that
// their chunks can be evicted. Indexes have gaps only where recovery found corruption.
//
// Invariant: head <= committed <= len(frames).
type unappliedFrames struct {
	frames           []unappliedFrame
	head             int // first unapplied frame
	committed        int // first uncommitted frame
	excerpts         []byte
	excerptAt        int // start of the excerpt of the frame at head
	uncommittedBytes int64
	lastMarker       core.Index // of the newest transaction marker, or of the last frame left by a truncation

	lastTransactional core.Index  // like lastMarker, for frames with transactional batches
	transactionalFrom core.Offset // no unapplied transactional batch starts below it
}

// hasTransactional reports whether a frame with a transactional batch may be unapplied.
func (u *unappliedFrames) hasTransactional() bool {
	return u.head < len(u.frames) && u.frames[u.head].Index <= u.lastTransactional
}

type unappliedFrame struct {
	format.FrameHeader
	excerptBytes int
}

// push adds a complete frame. It keeps only the frame's header and its excerpt, the part of the
// payload that the log's owner needs for Replay.
func (u *unappliedFrames) push(owner LogOwner, frame []byte) {
	u.pushExcerpt(format.DecodeFrameHeader(frame), nil)
	f, at := &u.frames[len(u.frames)-1], len(u.excerpts)
	u.excerpts = owner.Excerpt(u.excerpts, &f.FrameHeader, frame[format.FrameHeaderBytes:])
	f.excerptBytes = len(u.excerpts) - at
}

// pushExcerpt adds a frame whose excerpt is already known.
func (u *unappliedFrames) pushExcerpt(h format.FrameHeader, excerpt []byte) {
	if h.Flags&format.FrameTransactional != 0 {
		if !u.hasTransactional() {
			u.transactionalFrom = h.BaseOffset
		}
		u.lastTransactional = h.Index
	}
	u.frames = append(u.frames, unappliedFrame{h, len(excerpt)})
	u.excerpts = append(u.excerpts, excerpt...)
	u.uncommittedBytes += int64(h.Bytes)
	if h.Kind == format.FrameMarker {
		u.lastMarker = h.Index
	}
}

// pop removes and returns the oldest frame, which stays valid until compact.
func (u *unappliedFrames) pop() (*unappliedFrame, []byte) {
	f, at := &u.frames[u.head], u.excerptAt
	u.head++
	u.excerptAt += f.excerptBytes
	return f, u.excerpts[at:u.excerptAt:u.excerptAt]
}

// compact reclaims the space of applied frames once they make up half of the list.
func (u *unappliedFrames) compact() {
	if 2*u.head < len(u.frames) {
		return
	}
	u.frames = append(u.frames[:0], u.frames[u.head:]...)
	u.excerpts = append(u.excerpts[:0], u.excerpts[u.excerptAt:]...)
	u.committed -= u.head
	u.head, u.excerptAt = 0, 0
}

// lastBefore returns the index of the last unapplied entry below next, and the offset after that
// entry. If there is no such entry, it returns the same two values for the last applied entry.
func (r *logApplier) lastBefore(next core.Index) (core.Index, core.Offset) {
	u := &r.unapplied
	for i := len(u.frames) - 1; i >= u.head; i-- {
		if f := &u.frames[i]; f.Index < next {
			return f.Index, f.Next()
		}
	}
	return r.applied, r.appliedOffset
}

// truncate discards the frames at and after an index.
func (r *logApplier) truncate(next core.Index) {
	u := &r.unapplied
	for n := len(u.frames) - 1; n >= u.head && u.frames[n].Index >= next; n-- {
		if n >= u.committed {
			u.uncommittedBytes -= int64(u.frames[n].Bytes)
		}
		u.excerpts = u.excerpts[:len(u.excerpts)-u.frames[n].excerptBytes]
		u.frames = u.frames[:n]
	}
	u.lastMarker = min(u.lastMarker, next-1)
	if u.lastTransactional >= next {
		u.lastTransactional, u.transactionalFrom = next-1, 0
	}
	if r.commit >= next {
		u.committed = len(u.frames)
		r.commit, r.commitOffset = r.lastBefore(next)
	}
}

// frameClosed queues the frame just completed in a chunk for the log's applier. On a leader, it
// also queues the frame for ReplicaOwner.FrameClosed.
func (s *logLists) frameClosed(c *chunk, at int) {
	l, frame := c.log, c.slab.Bytes[at:c.used]
	u := &l.applier.unapplied
	u.push(l.owner, frame)
	switch {
	case l.replica == nil && len(u.excerpts)-u.excerptAt >= unappliedExcerptBytesMax/2:
		s.requestSync(l) // pendingFramesMax is the hard limit
	case l.replica != nil && !l.following:
		c.slab.Retain()
		s.closed = append(s.closed, closedFrame{l, frame, c.slab})
	}
}

// notifyClosed passes each frame that was completed in this turn to its log's owner, unless the log
// is no longer the leader in the frame's epoch.
func (s *logLists) notifyClosed() {
	for i := 0; i < len(s.closed); i++ { // the callback may append
		c := s.closed[i]
		if l, f := c.log, readFrameFields(c.frame); !l.following && l.term == f.term {
			l.replica.owner.FrameClosed(f.term, f.index, c.frame, c.slab)
		}
		c.slab.Release()
	}
	clear(s.closed)
	s.closed = s.closed[:0]
}
