package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// A follower copies its leader's whole log if it needs entries that the leader no longer has. If its
// own log is corrupt, it repairs it with a copy that keeps the intact segments. It requests the log in
// chunks, called pieces, and retries on timeout. The leader sends a few pieces ahead (see copySource).
// Pieces contain only committed entries, so a copy continues after a leader change or a reconnect.

const (
	// copiesMax limits the copies that a shard receives concurrently. Others are queued. It
	// also limits the pieces that those copies have in flight together.
	copiesMax = catchUpBytesMax / pieceBytes

	// pieceTimeout is the timeout after which a piece is requested again.
	pieceTimeout = int64(2 * time.Second)
	// copyStallTimeout is how long a copy may go without a piece before a queued copy replaces it.
	// A copy whose leader has changed ends after that time in any case.
	copyStallTimeout = int64(30 * time.Second)
	// repairPauseMax limits how long at a time a replica rejects new entries while it copies the
	// leader's log to repair its own. The pause lets the copy catch up with the log that it is
	// going to replace. The leader extends the pause for as long as it commits without this replica.
	repairPauseMax = int64(time.Second)
	// copyRetryDelay is the delay after a failed copy.
	copyRetryDelay = int64(3 * time.Second)
)

// logCopy is a log copy that a replica is receiving or waiting for.
type logCopy struct {
	log      *Replicated
	source   *peer
	copy     *segment.Copy // nil while queued
	isRepair bool          // the replica keeps following during the copy
	writing  bool
	received []receivedPiece // not written yet; a piece beyond copiesMax replaces the oldest
	resumed  bool            // its source has changed
	// divergedIn is the epoch in which the leader's log contradicted entries that this replica has
	// committed, or 0 if there is none.
	divergedIn core.Term

	// Monotonic times: when the next request is due, when entries last arrived, and when the pause
	// for a repair ends (see repairPauseMax).
	requestAt, progressAt, pausedUntil int64
}

// receivedPiece is a piece with the header of its message.
type receivedPiece struct {
	request pieceRequest
	piece   *transfer.Piece
}

// handleCopyOffer handles a leader's instruction to copy its whole log. The leader sends this when
// it cannot supply the entries that follow the last one that this replica reported.
func (r *Replicator) handleCopyOffer(c *peer, o logRange) {
	switch s, p := r.find(o.partition); {
	case p == nil || p.Promise != (Promise{Epoch: o.epoch, Leader: c.Node}):
	case o.prev != p.log.Last():
		p.leader = leaderRef{c, true}
		r.markDirty(s, p)
	default:
		p.leader.peer = c // a recreated replica has its promise only from the metadata
		r.reportFull(c, p, o.prev.Index+1)
		r.queueCopy(p, c, false)
	}
}

func (r *Replicator) queueCopy(p *partition, source *peer, isRepair bool) {
	if l := p.stored; l != nil && p.logCopy == nil && r.now >= l.copyAt && p.setAsideIn == 0 {
		p.logCopy = &logCopy{log: l, source: source, isRepair: isRepair}
		r.copyQueue.Push(p.logCopy)
		r.startCopies()
	}
}

// wanted reports whether the copy is still needed. Only a copy that has begun outlasts its source, and
// only if it was not started because the logs have diverged.
func (f *logCopy) wanted() bool {
	p := f.log.partition()
	return p.logCopy == f && (f.hasSource() || f.copy != nil && f.divergedIn == 0 && p.role == roleFollower)
}

// hasSource reports whether the node that the copy comes from is still this replica's leader.
func (f *logCopy) hasSource() bool {
	p := f.log.partition()
	return p.Promise.Leader == f.source.Node && p.leader.peer == f.source
}

// followLeader makes a new leader the copy's source, once that leader has contacted this replica.
func (f *logCopy) followLeader() {
	p := f.log.partition()
	if c := p.leader.peer; c != nil && c != f.source && c.Node == p.Promise.Leader {
		f.source, f.resumed, f.requestAt, f.received = c, true, 0, nil
		f.copy.SourceChanged()
	}
}

// startCopies starts queued copies while there is capacity.
func (r *Replicator) startCopies() {
	for len(r.copies) < copiesMax && r.copyQueue.Len() > 0 {
		f := r.copyQueue.Pop()
		begin := f.log.store.BeginCopy
		if f.isRepair {
			begin = f.log.store.BeginRepair
		}
		if f.wanted() {
			f.copy, _ = begin(f.log.log) // on failure, the next check requeues it
		}
		if f.copy == nil {
			r.endCopy(f)
			continue
		}
		r.copies, f.progressAt = append(r.copies, f), r.now
		r.requestPiece(f)
	}
}

// endCopy ends a copy, canceling it unless it was installed.
func (r *Replicator) endCopy(f *logCopy) {
	if p := f.log.partition(); p.logCopy == f {
		p.logCopy = nil
	}
	if f.copy != nil {
		f.copy.Cancel()
		f.received = nil
		r.copies = slices.DeleteFunc(r.copies, func(other *logCopy) bool { return other == f })
	}
}

func (r *Replicator) tickCopies() {
	for _, f := range slices.Clone(r.copies) {
		stalled := r.now-f.progressAt >= copyStallTimeout
		if !f.wanted() || stalled && (r.copyQueue.Len() > 0 || f.resumed || !f.hasSource()) {
			r.endCopy(f)
		} else if !f.writing {
			if f.followLeader(); f.hasSource() && r.now >= f.requestAt {
				r.requestPiece(f)
			}
		}
	}
	r.startCopies()
	r.countCopyMemory()
}

func (r *Replicator) requestPiece(f *logCopy) {
	p, m := f.log.partition(), &f.source.responses
	w := pieceRequest{partition: p.id, epoch: p.Promise.Epoch, from: f.copy.Next()}
	if p.role == roleFollower && p.savedPromise == p.Promise {
		// Once a follower has rejected an entry, the leader ignores its batch acks. The follower
		// therefore sends its ack in this request. The ack matters during a repair: the follower
		// pauses until its last entry commits, and the commit may need this ack.
		_, w.acked = p.Ack(p.log)
	}
	// The copies share the window, and the oldest ones get the remainder.
	ahead := min((copiesMax-1-slices.Index(r.copies, f))/len(r.copies), r.countCopyMemory())
	m.add(messagePieceWindow, appendPieceWindow(m.body, pieceWindow{w, uint8(ahead)}))
	r.queueFlush(f.source)
	f.requestAt = r.now + pieceTimeout
}

// handlePiece handles the response to requestPiece.
func (r *Replicator) handlePiece(c *peer, request pieceRequest, body []byte) error {
	s, known := r.slots[request.partition]
	if !known {
		return nil
	}
	f := r.partitions[s].logCopy
	if f == nil || f.copy == nil || f.source != c {
		return nil
	}
	piece, err := transfer.ParsePiece(slices.Clone(body))
	if err != nil {
		return errors.Join(errMessage, err)
	}
	if len(f.received) == copiesMax {
		f.received = slices.Delete(f.received, 0, 1)
	}
	f.received = append(f.received, receivedPiece{request, piece})
	if f.requestAt > r.now {
		f.requestAt = r.now + pieceTimeout // on a slow link, the requested piece may come after this one
	}
	r.writeReceived(f)
	return nil
}

// writeReceived writes the piece that the copy needs next, if it has arrived. It drops the pieces
// that arrived earlier, so the copy never goes back to an older version of a compacted log.
func (r *Replicator) writeReceived(f *logCopy) {
	for !f.writing && len(f.received) > 0 {
		first := f.received[0]
		if f.received = slices.Delete(f.received, 0, 1); first.request.from == f.copy.Next() {
			r.writePiece(f, first.request, first.piece)
		}
	}
}

func (r *Replicator) writePiece(f *logCopy, request pieceRequest, piece *transfer.Piece) {
	p, c := f.log.partition(), f.source
	if !f.log.log.MayResumeCopy(r.now - f.progressAt) {
		r.endCopy(f)
		r.startCopies()
		return
	}
	if f.pausedUntil = min(f.pausedUntil, r.now+repairPauseMax); piece.KeepPausing && r.now < f.pausedUntil {
		f.pausedUntil = r.now + pieceTimeout + repairPauseMax // long enough to retry a lost request
	}
	if state := piece.State; state != nil {
		end := Position{state.Term, state.Index}
		if !p.MayInstall(request.epoch, c.Node, end, p.log) || request.epoch != p.Promise.Epoch ||
			!f.isRepair && end == p.log.Last() {
			piece.State = nil
			if f.isRepair && r.now >= f.pausedUntil+repairPauseMax {
				f.pausedUntil = r.now + repairPauseMax
			}
		}
	}
	if len(piece.Frames) == 0 && piece.State == nil {
		f.requestAt = r.now // the source has to apply more first
		return
	}
	if h, err := format.ParseFrameHeader(piece.Frames); err == nil {
		// The copy may lack entries that precede this piece. The local log can supply them, but
		// only after they have been applied, so commit and apply them now.
		p.Commit(request.epoch, c.Node, h.Index)
		f.log.partition().applyCommitted()
		r.markDirty(f.log.Slot, p)
	}
	f.writing, f.progressAt, f.copy.Diverged = true, r.now, f.divergedIn != 0
	f.copy.Write(piece, func(installed bool, err error) { r.pieceWritten(f, installed, err) })
}

func (r *Replicator) pieceWritten(f *logCopy, installed bool, err error) {
	l := f.log
	if f.writing = false; !installed && err == nil && f.wanted() {
		r.requestPiece(f)
		r.writeReceived(f)
		return
	}
	r.endCopy(f)
	r.startCopies()
	if err != nil {
		l.copyAt = r.now + copyRetryDelay
		if f.isRepair {
			l.repaired()
		}
	}
	if !installed || l.removed {
		return
	}
	l.repaired()
	// This replica may have promised a later epoch since the last piece arrived. That is safe: the
	// copy contains only committed entries, so the new leader has them too.
	p, end := l.partition(), l.log.LastIndex()
	p.Installed(p.Promise.Epoch, p.Promise.Leader, end)
	p.commit = end
	for i := range p.followers { // it may be opening an epoch by now, and has compared their logs with the old one
		p.followers[i].commonKnown = false
	}
	r.dropWaits(p)
	if c := p.leader.peer; c != nil && c.Node == p.Promise.Leader {
		p.leader.responseDue = true
	}
	r.markDirty(l.Slot, p)
}

// acceptsEntries reports whether a replica accepts a new entry while it is copying the leader's
// log. If the copy was started because of lag rather than corruption, the new entry shows that the
// copy is no longer needed, so it is canceled.
func (r *Replicator) acceptsEntries(f *logCopy) bool {
	if !f.isRepair {
		r.endCopy(f)
	}
	return r.now >= f.pausedUntil
}
