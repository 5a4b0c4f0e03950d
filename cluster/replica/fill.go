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

// A follower copies its leader's whole log when it needs entries that the leader no longer has, or
// finds its own log corrupt. It requests one piece at a time and retries on timeout. Pieces contain
// only committed entries, so they are valid in any epoch and on any link.

const (
	// fillsMax limits the copies that a shard receives concurrently. Others are queued.
	fillsMax = copiedBytesMax / pieceBytes

	// pieceWaitMax is the timeout after which a piece is requested again.
	pieceWaitMax = int64(2 * time.Second)
	// fillSilenceMax is how long a copy may go without a piece before a queued copy replaces it.
	fillSilenceMax = int64(30 * time.Second)
	// haltMax is how long at a time a replica under repair rejects entries, so that the copy can
	// catch up with its log.
	haltMax = int64(time.Second)
	// fillRetry is the delay after a failed copy.
	fillRetry = int64(3 * time.Second)
)

// fill is a log copy that a replica is receiving or waiting for.
type fill struct {
	log     *Replicated
	source  *contact
	copy    *segment.Copy // nil while queued
	repairs bool          // the replica keeps following during the copy
	writing bool
	// divergedIn is the epoch whose log contradicts what the replica has committed; 0: none.
	divergedIn core.Term

	// Monotonic times: the next request, the last entries received, and the end of the halt.
	askAt, movedAt, haltUntil int64
}

// offered handles a leader's notice that it cannot continue from this log's reported end.
func (r *Replicator) offered(c *contact, o stretch) {
	s, known := r.slots[o.partition]
	if !known {
		return
	}
	switch p := &r.partitions[s]; {
	case p.Promise != (Promise{Epoch: o.epoch, Leader: c.Node}):
	case o.before != p.log.Last():
		p.leader = answerTo{c, true}
		r.touch(s, p)
	default:
		p.leader.contact = c // a recreated replica has its promise only from the metadata
		r.reportFull(c, p, o.before.Index+1)
		r.queueFill(p, c, false)
	}
}

func (r *Replicator) queueFill(p *partition, source *contact, repairs bool) {
	if l := p.stored; l != nil && p.fill == nil && r.now >= l.fillAt && p.setAsideIn == 0 {
		p.fill = &fill{log: l, source: source, repairs: repairs}
		*r.fillsWaiting.push() = p.fill
		r.beginFills()
	}
}

// wanted reports whether the replica still follows the copy's source.
func (f *fill) wanted() bool {
	p := f.log.partition()
	return p.fill == f && p.Promise.Leader == f.source.Node && p.leader.contact == f.source
}

// beginFills starts queued copies while there is capacity.
func (r *Replicator) beginFills() {
	for len(r.fills) < fillsMax && r.fillsWaiting.count > 0 {
		f := *r.fillsWaiting.at(0)
		r.fillsWaiting.drop(1)
		if f.wanted() {
			f.copy, _ = f.log.store.BeginCopy(f.log.log) // on failure, the next check requeues it
		}
		if f.copy == nil {
			r.endFill(f)
			continue
		}
		r.fills, f.movedAt = append(r.fills, f), r.now
		r.askPiece(f)
	}
}

// endFill ends a copy, canceling it unless it was installed.
func (r *Replicator) endFill(f *fill) {
	if p := f.log.partition(); p.fill == f {
		p.fill = nil
	}
	if f.copy != nil {
		f.copy.Cancel()
		r.fills = slices.DeleteFunc(r.fills, func(other *fill) bool { return other == f })
	}
}

func (r *Replicator) tickFills() {
	for _, f := range slices.Clone(r.fills) {
		switch {
		case !f.wanted(), r.fillsWaiting.count > 0 && r.now-f.movedAt >= fillSilenceMax:
			r.endFill(f)
		case !f.writing && r.now >= f.askAt:
			r.askPiece(f)
		}
	}
	r.beginFills()
}

func (r *Replicator) askPiece(f *fill) {
	p, m := f.log.partition(), &f.source.answers
	w := want{partition: p.id, epoch: p.Promise.Epoch, from: f.copy.Next()}
	if p.role == follows && p.kept == p.Promise {
		// Batch acks do not count after a rejection, so the request carries the ack. A halted
		// replica waits for its last entry to commit, which may depend on that ack.
		_, w.held = p.Ack(p.log)
	}
	m.add(messageWant, appendWant(m.body, w))
	r.gather(f.source)
	f.askAt = r.now + pieceWaitMax
}

// piece handles the response to askPiece.
func (r *Replicator) piece(c *contact, asked want, body []byte) error {
	s, known := r.slots[asked.partition]
	if !known {
		return nil
	}
	p := &r.partitions[s]
	f := p.fill
	if f == nil || f.copy == nil || f.writing || f.source != c || asked.from != f.copy.Next() {
		return nil
	}
	piece, err := transfer.ParsePiece(slices.Clone(body))
	if err != nil {
		return errors.Join(errMessage, err)
	}
	if state := piece.State; state != nil {
		end := Position{state.Term, state.Index}
		if !p.MayInstall(asked.epoch, c.Node, end, p.log) || asked.epoch != p.Promise.Epoch ||
			!f.repairs && end == p.log.Last() {
			piece.State = nil
			if f.repairs && r.now >= f.haltUntil+haltMax {
				f.haltUntil = r.now + haltMax
			}
		}
	}
	if len(piece.Frames) == 0 && piece.State == nil {
		f.askAt = r.now // the source has to apply more first
		return nil
	}
	if h, err := format.ParseFrameHeader(piece.Frames); err == nil {
		// Only applied entries of this log can fill a gap before the piece.
		p.Commit(asked.epoch, c.Node, h.Index)
		f.log.partition().applyCommitted()
		r.touch(s, p)
	}
	f.writing, f.movedAt, f.copy.Diverged = true, r.now, f.divergedIn != 0
	f.copy.Write(piece, func(installed bool, err error) { r.pieceWritten(f, installed, err) })
	return nil
}

func (r *Replicator) pieceWritten(f *fill, installed bool, err error) {
	l := f.log
	if f.writing = false; !installed && err == nil && f.wanted() {
		r.askPiece(f)
		return
	}
	r.endFill(f)
	r.beginFills()
	if err != nil {
		l.fillAt = r.now + fillRetry
	}
	if !installed || l.removed {
		return
	}
	l.repaired()
	// A later epoch may have been promised since the last piece arrived. The copy is all committed,
	// so that epoch's leader has it too.
	p, end := l.partition(), l.log.LastIndex()
	p.Installed(p.Promise.Epoch, p.Promise.Leader, end)
	p.commit = end
	r.dropWaits(p)
	if c := p.leader.contact; c != nil && c.Node == p.Promise.Leader {
		p.leader.owed = true
	}
	r.touch(l.Slot, p)
}

// takesEntries reports whether a replica accepts a new entry during a copy. If the replica was only
// lagging, the copy is no longer needed and is canceled.
func (r *Replicator) takesEntries(f *fill) bool {
	if !f.repairs {
		r.endFill(f)
	}
	return r.now >= f.haltUntil
}
