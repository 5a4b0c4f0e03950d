package replica

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// pieceBytes is the size of one piece of a copy, unless a single frame is larger.
const pieceBytes = 2 << 20

// offer tells a follower that it must copy the log. Each periodic check repeats it.
func (r *Replicator) offer(s Slot, p *partition, other int) {
	f := &p.others[other]
	if !r.tellCommon(s, p, other) {
		return
	}
	m := &f.to.mail
	m.add(messageOffer, appendStretch(m.body, stretch{p.id, p.Promise.Epoch, f.last}))
	r.gather(f.to)
}

// tellCommon tells a follower how far its log matches this one, so that it can fill gaps in a copy
// from its own entries. This log's end is sent first, because a suspect treats the first position
// it receives as the leader's end. It returns false if there is no credit.
func (r *Replicator) tellCommon(s Slot, p *partition, other int) bool {
	f := &p.others[other]
	common := Position{p.log.TermAt(f.part), f.part}
	return common.Term == 0 || r.pack(s, p, other, p.closed, 0, nil, nil) &&
		r.pack(s, p, other, common, 0, nil, nil) && r.sendPack(f.to, p.packFor(f.to))
}

// pieceAsked reads a piece for a follower. The follower retries unanswered requests, so none are
// queued here when the link has no credit or the disk is slow.
func (r *Replicator) pieceAsked(c *contact, w want) {
	s, known := r.slots[w.partition]
	if !known {
		return
	}
	p := &r.partitions[s]
	l, at := p.stored, p.other(c.Node)
	if l == nil || at < 0 || w.epoch != p.Promise.Epoch ||
		c.pieces*pieceBytes+len(c.mail.body) >= copiedBytesMax {
		return
	}
	p.Acked(c.Node, w.epoch, min(w.held, p.closed.Index))
	r.touch(s, p)
	f := &p.others[at]
	if f.mode == lacks && w.held >= f.next { // it already has the entry that could not be resent
		r.stream(s, p, at, w.held)
	}
	f.copiesUntil = r.now + 2*pieceWaitMax
	if !p.learns(f) || f.to == nil {
		r.readPiece(c, l, w, 0)
		return
	}
	if f.wants.partition == 0 {
		*r.throttled.push() = followerID{s, uint32(at), f.stream}
	}
	f.wants = w
}

// readPiece reads and sends a piece. For a learner it reads the charged amount.
func (r *Replicator) readPiece(c *contact, l *Replicated, w want, charged int) {
	c.pieces++
	bytes := cmp.Or(charged, pieceBytes)
	l.store.ReadPiece(l.log, w.from, bytes, func(piece *transfer.Piece, err error) {
		if c.pieces--; err == nil && c.node.shards > 0 {
			r.refund(charged, len(piece.Frames))
			c.mail.add(messagePiece, piece.Append(appendWant(c.mail.body, w)))
			r.gather(c)
		}
	})
}

// Copies reports whether a follower is copying this log. A leader change would restart the copy.
func (l *Replicated) Copies(node core.NodeID) bool {
	p := l.partition()
	at := p.other(node)
	return at >= 0 && l.replicator.now < p.others[at].copiesUntil
}
