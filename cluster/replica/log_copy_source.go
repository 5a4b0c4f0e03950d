package replica

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// pieceBytes is the size of the chunks in which a log is copied. A piece is larger only if a single
// log entry exceeds this size.
const pieceBytes = 2 << 20

// offerCopy tells a follower that it must copy the log. Each periodic check repeats it.
func (r *Replicator) offerCopy(s Slot, p *partition, followerIndex int) {
	f := &p.followers[followerIndex]
	if !r.sendCommonPosition(s, p, followerIndex) {
		return
	}
	m := &f.peer.outbox
	m.add(messageCopyOffer, appendLogRange(m.body, logRange{p.id, p.Promise.Epoch, f.last}))
	r.queueFlush(f.peer)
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
func (r *Replicator) handlePieceRequest(c *peer, w pieceRequest) {
	s, known := r.slots[w.partition]
	if !known {
		return
	}
	p := &r.partitions[s]
	l, at := p.stored, p.followerIndex(c.Node)
	if l == nil || at < 0 || w.epoch != p.Promise.Epoch ||
		c.pieceReads*pieceBytes+len(c.outbox.body) >= catchUpBytesMax {
		return
	}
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
	if f.copyRound == nil {
		f.copyRound = new(segment.CopyRound)
	}
	if !p.isLearner(f) || f.peer == nil {
		r.readPiece(c, p, f, w, 0)
		return
	}
	if f.throttledRequest.partition == 0 {
		*r.throttled.push() = followerID{s, uint32(at), streamOfPieces}
	}
	f.throttledRequest = w
}

// readPiece reads a piece of the log and sends it. For a learner, whose copy is rate limited, the
// charged argument is the number of bytes to read. It is 0 for other followers.
func (r *Replicator) readPiece(c *peer, p *partition, f *follower, w pieceRequest, charged int) {
	c.pieceReads++
	l, round := p.stored, f.copyRound
	// The follower is not needed if the others have committed more than it has, and are still committing.
	unneeded := p.commit > max(f.acked, w.acked) && (p.commit > f.copyCommit || p.commit >= p.closed.Index)
	f.copyCommit = p.commit
	l.store.ReadPiece(l.log, w.from, cmp.Or(charged, pieceBytes), round, func(piece *transfer.Piece, err error) {
		if c.pieceReads--; err == nil && c.node.shards > 0 {
			piece.StateLost = r.SelfRepair && !l.removed && l.mayRegainState()
			piece.KeepPausing = r.SelfRepair && unneeded && round.Pinned()
			r.refund(charged, len(piece.Frames))
			c.outbox.add(messagePiece, piece.Append(appendPieceRequest(c.outbox.body, w)))
			r.queueFlush(c)
		}
	})
	if unneeded {
		round.Protect(l.store, l.log)
	}
}

// IsCopying reports whether a follower is copying this log. That follower would end its copy if it led.
func (l *Replicated) IsCopying(node core.NodeID) bool {
	p := l.partition()
	at := p.followerIndex(node)
	return at >= 0 && l.replicator.now < p.followers[at].copyingUntil
}
