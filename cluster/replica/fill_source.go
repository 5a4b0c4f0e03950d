package replica

import (
	"cmp"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// pieceBytes is how much of a copy travels at a time, unless one frame is larger.
const pieceBytes = 2 << 20

// offer tells a follower that it has to copy the log. It is repeated with every look.
func (r *Replicator) offer(s Slot, p *partition, other int) {
	f := &p.others[other]
	if !r.tellCommon(s, p, other) {
		return
	}
	m := &f.to.mail
	m.add(messageOffer, appendStretch(m.body, stretch{p.id, p.Promise.Epoch, f.last}))
	r.gather(f.to)
}

// tellCommon tells a follower up to where its log is this one's: from there it fills the gaps of a
// copy. The end of this log goes first, since a suspect takes the first position that it is told
// for that. False: there is no credit.
func (r *Replicator) tellCommon(s Slot, p *partition, other int) bool {
	f := &p.others[other]
	common := Position{p.log.TermAt(f.part), f.part}
	return common.Term == 0 || r.pack(s, p, other, p.closed, 0, nil, nil) &&
		r.pack(s, p, other, common, 0, nil, nil) && r.sendPack(f.to, p.packFor(f.to))
}

// pieceAsked reads a piece for a follower. What is not answered is asked for again, so nothing
// gathers here for a link without credit or a slow disk.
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
	if f.mode == lacks && w.held >= f.next { // it has what could not be sent a second time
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

// readPiece reads and sends a piece: for a learner, as large as was charged.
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

// Copies says whether a follower is copying this log. It would have to begin again if it led.
func (l *Replicated) Copies(node core.NodeID) bool {
	p := l.partition()
	at := p.other(node)
	return at >= 0 && l.replicator.now < p.others[at].copiesUntil
}
