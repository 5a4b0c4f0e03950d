package segment

import (
	"errors"
	"io/fs"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// pieceRead reads one piece of a log for a replica that is copying it. It tries each segment until
// one has an entry to return. If none does, it reads from memory.
type pieceRead struct {
	store    *Store
	log      *Log
	next     core.Index // the next entry to read
	bytesMax int
	piece    transfer.Piece
	skipped  bool // it has skipped corrupt entries
	done     func(*transfer.Piece, error)
	round    *CopyRound // may be nil

	segment *segment
	bounds  format.CompactionBounds // of that segment
	careful bool                    // it has found entries missing there, and reads them again before it skips them
	job     transfer.Read
}

// ReadPiece reads a piece of a copy of a replicated log: applied entries starting at index from, or
// at the beginning of the log if from is 0. The piece that reaches the applied index includes the
// owner's Snapshot. With a round, which may be nil, the copy also ends if the log grows faster than it is
// read. done may be called synchronously. After an error the read may be retried.
func (s *Store) ReadPiece(l *Log, from core.Index, bytesMax int, round *CopyRound,
	done func(*transfer.Piece, error)) {
	r := &pieceRead{store: s, log: l, next: from, bytesMax: bytesMax, done: done, round: round}
	if round != nil {
		round.advance(l, from)
	}
	l.compaction.copiedAt = s.mono
	if l.replica.applied < l.replica.commit {
		s.logs.requestSync(l) // the receiver may be waiting for a state as new as its own log
	}
	r.step()
}

// copyStart returns the earliest point at which a copy can start: the segment that contains the local
// start.
func (l *Log) copyStart() transfer.Point {
	first, start := transfer.Point{Index: 1}, l.start
	if l.options.offloads() || l.offloadLimit() > 0 {
		start = l.LocalStart() // otherwise, a missing first segment shows as a gap in the copy
	}
	for i, g := range l.segments {
		if i > 0 && (g.header.BaseOffset > start || g.header.BaseIndex > l.replica.applied) {
			break
		}
		first = transfer.Point{Index: g.header.BaseIndex, Offset: min(g.header.BaseOffset, start)}
	}
	return first
}

// RemoteCopyStart returns the remote end, if a new copy leaves out the records below it. While this
// node can't see the bucket, a copy has everything that is left on its disk.
func (l *Log) RemoteCopyStart() (transfer.Point, bool) {
	if !l.MayOffload() {
		return transfer.Point{}, false
	}
	m := l.manifest()
	return transfer.Point{Index: m.Index + 1, Offset: m.Next}, true
}

// pinned returns the state at which the copy must end, or nil if it ends at the applied index.
func (r *pieceRead) pinned() *format.State {
	if !r.round.Pinned() || r.next > r.round.last+1 || r.round.swaps != r.log.compaction.swaps {
		return nil
	}
	return r.round.state
}

// last returns the index of the last entry that the piece may have.
func (r *pieceRead) last() core.Index {
	if state := r.pinned(); state != nil {
		return state.Index
	}
	return r.log.replica.applied
}

func (r *pieceRead) step() {
	l := r.log
	if l.state == logDropped || l.swapping() {
		r.done(nil, ErrStoreBusy)
		return
	}
	if first := l.copyStart(); r.next < first.Index {
		// Only the first piece depends on the remote end, or a copy would restart at every upload.
		if end, ok := l.RemoteCopyStart(); ok && end.Index > first.Index {
			first = end
		}
		r.next, r.piece.First = first.Index, first
		r.round.End()
	}
	g := l.segmentFrom(r.next)
	if g == nil || r.next > min(l.sealed.Index, r.last()) ||
		l.chunks.len() > 0 && l.chunks.at(0).firstIndex <= r.next {
		r.fromMemory()
		return
	}
	r.segment, r.bounds = g, l.compactionBounds(g)
	g.readers++
	r.read()
}

// read reads the pinned segment, after loading its index if that is needed.
func (r *pieceRead) read() {
	if g := r.segment; r.next <= g.header.BaseIndex && !r.careful || g.indexComplete() {
		r.indexLoaded(nil)
	} else {
		r.store.indexes.await(g, r)
	}
}

func (r *pieceRead) fromMemory() {
	l, p, last := r.log, &r.piece, r.last()
	for f, frame := range l.framesFrom(r.next) {
		if f.index > last ||
			len(p.Frames) > 0 && (f.index != r.next || len(p.Frames)+len(frame) > r.bytesMax) {
			break
		}
		p.Frames, r.next = append(p.Frames, frame...), f.index+1
	}
	r.finish()
}

// indexLoaded submits the read to a worker. Without an index it starts at the first frame.
func (r *pieceRead) indexLoaded(error) {
	s, l, g := r.store, r.log, r.segment
	r.job = transfer.Read{Files: s.workerFS.copies, Path: g.path, Header: g.header, End: l.writtenEnd(g),
		From: r.next, IndexLimit: min(g.lastIndex, l.sealed.Index, r.last()) + 1,
		BytesMax: r.bytesMax, BadSectors: g.badSectors, Careful: r.careful}
	if r.job.IndexLimit > g.lastIndex {
		r.job.OffsetLimit = g.next
	}
	if g.index != nil {
		r.job.Entry, _ = g.index.FindIndex(r.next)
		g.indexUsed = s.mono
		for i := 0; r.careful && i < len(g.index.Entries); i++ {
			r.job.Anchors = append(r.job.Anchors, g.index.Entries[i].Position)
		}
	}
	s.jobs.submit(r)
}

// Run reads on a worker.
func (r *pieceRead) Run() { r.job.Run() }

// Done collects the frames, or skips the entries that are proven lost. After any other error, the receiver asks
// for the piece again.
func (r *pieceRead) Done() {
	s, l, g, j := r.store, r.log, r.segment, &r.job
	s.stats.ReadBytes += uint64(len(j.Frames))
	if !j.Careful && (len(j.Holes) > 0 || len(j.Frames) == 0 && j.Err == nil) {
		r.careful = true
		r.read()
		return
	}
	defer s.removals.unpin(g)
	if len(j.Frames) == 0 && j.Err != nil && !r.provenLost() {
		r.fail(j.Err)
		return
	}
	s.noteSkipped(g, j.BadSectors)
	s.recordHoles(l, g.path, j.Holes, msgCorruptSegment)
	switch err := l.awaitConfirmation(g.header.BaseOffset, g.next); {
	case err != nil && (len(j.Frames) == 0 || j.AfterHole):
		r.done(nil, err)
	case len(j.Frames) > 0:
		r.piece.Frames, r.piece.Compacted, r.next = j.Frames, g.header.ReplacesNext != 0, j.Last+1
		r.piece.AfterLoss = r.piece.Compacted && (r.skipped || j.AfterHole) && l.transactional()
		if r.piece.Compacted {
			r.piece.Bounds = r.bounds
		}
		r.finish()
	case j.IndexLimit > r.last(): // a state must follow an intact entry
		if !l.following && l.state == logServing && l.index == r.last() && l.pending.count == 0 {
			_ = s.ports.Replicas.Retain(s, l, l.start) // this appends one; the next request tries again
		}
		r.round.End()
		r.done(&r.piece, nil)
	default:
		r.next, r.skipped, r.careful = j.IndexLimit, true, false
		r.step()
	}
}

// provenLost reports whether a failed read's entries are lost: the file is missing, or they are in a confirmed
// hole that is too wide for a scan to pass. It lowers the read's limit to the end of that hole.
func (r *pieceRead) provenLost() bool {
	j := &r.job
	if block, ok := errors.AsType[*format.BlockError](j.Err); ok {
		for _, h := range j.BadSectors.Holes() {
			if h.Contains(block.Position) && h.IndexFirst <= r.next && r.next < h.IndexNext {
				j.IndexLimit = min(j.IndexLimit, h.IndexNext)
				return true
			}
		}
	}
	return errors.Is(j.Err, fs.ErrNotExist)
}

// fail ends the read. After a disk error, it raises the alert and starts the check for a bad sector.
func (r *pieceRead) fail(err error) {
	if g := r.segment; isDiskError(err) {
		r.store.suspectError(g, max(r.job.Entry.Offset, g.header.BaseOffset), err)
		err = r.store.readFailed(g.path, err)
	}
	r.done(nil, err)
}

// finish adds a state snapshot to the piece if the piece reaches the end of the copy and the two fit in one
// message.
func (r *pieceRead) finish() {
	l, p := r.log, &r.piece
	if last := r.last(); last > 0 && r.next == last+1 && l.state != logDropped {
		state := r.pinned()
		if state == nil {
			state = l.appliedState()
		}
		if len(p.Frames)+len(state.Owner)+len(state.Epochs.Starts)*format.EpochStartBytes <=
			core.BatchBytesMax {
			p.State = state
			r.round.sent(state)
		}
	}
	p.Next = r.next
	r.done(p, nil)
}

// appliedState returns a snapshot of the log's state after its last applied entry.
func (l *Log) appliedState() *format.State {
	state := &format.State{Index: l.replica.applied, NextOffset: l.replica.appliedOffset, LogStart: l.start,
		KnownTrim: l.KnownTrim(), Epochs: l.epochs.Clone(), Owner: l.owner.Snapshot(nil)}
	state.Epochs.Truncate(state.Index + 1)
	return state
}
