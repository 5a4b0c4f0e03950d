package replica

import (
	"cmp"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// pieceBytes is the size of the chunks in which a log is copied. A piece is larger only if a single
// log entry exceeds this size.
const pieceBytes = 2 << 20

// copySource is a leader's state for a follower that is copying its log.
//
// Only a read shows where the next piece starts, so a follower can't request several pieces at once.
// Instead, it lets the leader send some pieces ahead, and still requests each one when it is ready
// for it. A request for a piece that is already on its way only advances the window. Any other
// request restarts the sequence at its index.
//
// Larger pieces would not help on a long link: reading, sending and writing would still take turns, and a piece
// delays the batches after it. No piece is sent ahead while either side is short of memory.
type copySource struct {
	log    *Replicated
	peer   *peer
	round  segment.CopyRound
	window pieceWindow // the latest request

	started   []core.Index // where the pieces in the window start; the last one may still be being read
	next      core.Index   // where the piece after them starts
	hasNext   bool         // false during a read, after a failed one, and at the end of the log
	restarts  int
	throttled bool // it is in Replicator.throttled

	commit   core.Index // the commit index at the latest request
	unneeded bool       // the leader commits without this follower
}

// advance moves the window to a request.
func (s *copySource) advance(w pieceWindow) {
	switch i := slices.Index(s.started, w.from); {
	case i > 0:
		s.started = slices.Delete(s.started, 0, i)
	case s.hasNext && w.from == s.next:
		s.started = s.started[:0]
	default:
		if s.restarts > 0 {
			w.ahead = 0 // the link may be congested, or a repair is skipping through the log
		}
		s.started, s.next, s.hasNext = s.started[:0], w.from, true
		s.restarts++
	}
	s.window = w
}

// mayRead reports whether the window, the link and the memory have room for another piece.
func (s *copySource) mayRead() bool {
	c := s.peer
	return s.hasNext && len(s.started) <= int(s.window.ahead) && !s.log.AwaitsWholeState() &&
		c.pieceReads*pieceBytes+len(c.outbox.body) < catchUpBytesMax &&
		(len(s.started) == 0 || s.log.replicator.countCopyMemory() > 0)
}

// offerCopy tells a follower that it must copy the log. Each periodic check repeats it.
func (r *Replicator) offerCopy(s Slot, p *partition, followerIndex int) {
	f := &p.followers[followerIndex]
	if !r.sendCommonPosition(s, p, followerIndex) {
		return
	}
	r.send(f.peer, messageCopyOffer, appendLogRange(f.peer.outbox.body, logRange{p.id, p.Promise.Epoch, f.last}))
}

// sendCommonPosition tells a follower how far its log matches the leader's. The follower can then
// use its own entries to fill gaps while it copies the leader's log. The result is false if flow
// control does not allow the send.
//
// The leader's log end is sent before that position. A suspect follower (one that may have lost
// acknowledged entries) takes the first position that it receives to be the leader's log end.
func (r *Replicator) sendCommonPosition(s Slot, p *partition, followerIndex int) bool {
	f := &p.followers[followerIndex]
	common := Position{p.log.TermAt(f.commonIndex), f.commonIndex}
	return common.Term == 0 || r.addToBatch(s, p, followerIndex, p.closed, 0, nil, nil) &&
		r.addToBatch(s, p, followerIndex, common, 0, nil, nil) && r.flushBatch(f.peer, p.batchFor(f.peer))
}

// handlePieceRequest reads a piece for a follower. The follower retries unanswered requests, so
// none are queued here when the link has no credit or the disk is slow.
func (r *Replicator) handlePieceRequest(c *peer, w pieceWindow) {
	s, p, at := r.findFollower(w.partition, c.Node)
	if at < 0 || p.stored == nil || w.epoch != p.Promise.Epoch {
		return
	}
	l := p.stored
	p.Acked(c.Node, w.epoch, min(w.acked, p.closed.Index))
	r.markDirty(s, p)
	f := &p.followers[at]
	if f.state == stateNeedsCopy && w.acked >= f.next { // it already has the entry that could not be resent
		r.startStream(s, p, at, w.acked)
	}
	if l.AwaitsWholeState() || f.state == stateReplicate && !l.mayRepair(c.Node) {
		return
	}
	f.copyingUntil = r.now + 2*pieceTimeout
	if f.state != stateReplicate {
		f.losses = nil // the copy may have new gaps
	}
	if f.copy == nil {
		f.copy = &copySource{log: l}
	}
	source := f.copy
	// The follower is not needed if the others have committed more than it has, and are still committing.
	source.unneeded = p.commit > max(f.acked, w.acked) && (p.commit > source.commit || p.commit >= p.closed.Index)
	source.peer, source.commit = c, p.commit
	source.advance(w)
	r.continueCopy(source)
}

// continueCopy reads the next piece if there is room for it. A learner waits for the rate limit.
func (r *Replicator) continueCopy(s *copySource) {
	if s.log.removed || !s.mayRead() {
		return
	}
	p := s.log.partition()
	switch at := p.followerIndex(s.peer.Node); {
	case at < 0 || p.followers[at].copy != s:
	case !p.isLearner(&p.followers[at]) || p.followers[at].peer == nil:
		r.readPiece(s, 0)
	case !s.throttled:
		s.throttled = true
		r.throttled.Push(followerID{s.log.Slot, uint32(at), streamOfPieces})
	}
}

// readPiece reads a piece of the log and sends it. For a learner, whose copy is rate limited, the
// charged argument is the number of bytes to read. It is 0 for other followers.
func (r *Replicator) readPiece(s *copySource, charged int) {
	l, c, w, restarts := s.log, s.peer, s.window.pieceRequest, s.restarts
	w.from, s.started, s.hasNext = s.next, append(s.started, s.next), false
	bytes := cmp.Or(charged, pieceBytes)
	if r.countCopyMemory() == 0 {
		bytes = min(bytes, smallPieceBytes)
	}
	c.pieceReads++
	r.pieceReadBytes += bytes
	l.store.ReadPiece(l.log, w.from, bytes, &s.round, func(piece *transfer.Piece, err error) {
		c.pieceReads--
		r.pieceReadBytes -= bytes
		l.noteReadFor(c.Node, err)
		current := restarts == s.restarts
		if err != nil || c.node.shards == 0 || !current && w.from != s.window.from {
			if current {
				s.started = s.started[:len(s.started)-1]
			}
			return
		}
		piece.StateLost = !l.removed && l.mayRegainState()
		piece.KeepPausing = s.unneeded && s.round.Pinned()
		r.refund(charged, len(piece.Frames))
		r.send(c, messagePiece, piece.Append(appendPieceRequest(c.outbox.body, w)))
		if current && len(piece.Frames) > 0 && piece.State == nil {
			s.next, s.hasNext = piece.Next, true
			r.continueCopy(s)
		}
	})
	if s.unneeded {
		s.round.Protect(l.store, l.log)
	}
}

// IsCopying reports whether a follower is copying this log. That follower would end its copy if it led.
func (l *Replicated) IsCopying(node core.NodeID) bool {
	p := l.partition()
	at := p.followerIndex(node)
	return at >= 0 && l.replicator.now < p.followers[at].copyingUntil
}
