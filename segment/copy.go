package segment

import (
	"cmp"
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// localPieceBytes is how much a copy reads at a time from the local log that it replaces.
const localPieceBytes = 1 << 20

// Copy is an incoming copy of another replica that will replace a log. It is built in its own
// directory, and the log is unchanged until the last piece is durable.
type Copy struct {
	// Diverged means that the log's history differs from the source's, so none of it is reused.
	Diverged bool

	store   *Store
	log     *Log
	dataDir transfer.Writer
	copyReuse
	sourceStart transfer.Point // where the source's log begins, if the copy begins before that

	// The Write in progress. done is nil if there is none.
	piece *transfer.Piece
	done  func(installed bool, err error)
	err   error

	freesSpace  bool // it may be written to a full disk; see resetTrimmed
	quarantines bool // its directory has a quarantineMarker
	cancelled   bool
	swapping    bool // the log has released its files, so the copy cannot be undone
}

// BeginCopy starts a copy into a follower's replicated log. ErrStoreBusy is temporary.
func (s *Store) BeginCopy(l *Log) (*Copy, error) { return s.beginCopy(l, false) }

func (s *Store) beginCopy(l *Log, freesSpace bool) (*Copy, error) {
	r := l.replica
	switch err := s.checkWritable(l); {
	case err != nil:
		return nil, err
	case r.copy != nil || r.unsyncedCheckpoints > 0:
		// The caller must retry later, because the journal may still record the previous copy as
		// finished.
		return nil, ErrStoreBusy
	case s.full && !freesSpace:
		return nil, core.ErrDiskFull
	}
	r.copy = &Copy{store: s, log: l, freesSpace: freesSpace, dataDir: transfer.Writer{Files: s.workerFS.copies,
		Dir: format.CopyDir(l.id.Partition), SegmentBytes: l.options.SegmentBytes,
		Header: s.newSegment(l, l.nextSegment, 0, 0, s.nextSalt()).header}}
	return r.copy, nil
}

// Next returns the index to request from ReadPiece. It is valid while no Write is in progress.
func (c *Copy) Next() core.Index { return cmp.Or(c.cutAt, c.dataDir.Next.Index) }

// Write takes ownership of the next piece and calls done later. After an error the copy is over and
// the log is unchanged.
//
// A piece that carries a state snapshot is the last one, and makes the copy replace the log. The
// log accepts no frames until it has been replaced and its owner's Restore has been called. The
// caller must therefore remove the snapshot from a piece if the snapshot is older than the log.
func (c *Copy) Write(p *transfer.Piece, done func(installed bool, err error)) {
	core.Assert(c.done == nil && !c.cancelled, "a copy must receive one piece at a time")
	c.piece, c.done = p, done
	c.startEarlier(p)
	c.admit(p)
	at := c.dataDir.Next
	if p.First.Index != 0 {
		at = p.First
	}
	if p.Gap(at) == 0 || c.Diverged {
		c.write()
		return
	}
	// The piece has a gap, where the source lost entries to corruption. The local log may still
	// have them.
	p.State = nil
	r := c.log.replica
	early := r.applied < min(r.commit, at.Index+p.Gap(at)-1)
	c.store.ReadPiece(c.log, at.Index, localPieceBytes, nil, func(own *transfer.Piece, err error) {
		if c.err = err; early {
			p.Frames = nil // requested again after the fsync that ReadPiece asked for
		} else if err == nil && len(own.Frames) > 0 && own.Gap(at) < p.Gap(at) {
			if c.log.options.Compact {
				own.Frames = framesBefore(own.Frames, p)
			}
			p.Frames, p.Compacted, p.AfterLoss = own.Frames, own.Compacted, own.AfterLoss
			p.Bounds = own.Bounds
		}
		c.write()
	})
}

// framesBefore returns the first frame, and the others that precede a piece. Later frames may have keys that the
// piece's source has deleted, and whose tombstones are gone.
func framesBefore(frames []byte, p *transfer.Piece) []byte {
	first := format.DecodeFrameHeader(p.Frames)
	for at := 0; at < len(frames); {
		h := format.DecodeFrameHeader(frames[at:])
		if at > 0 && (h.Index >= first.Index || h.Next() > first.BaseOffset) {
			return frames[:at]
		}
		at += format.FrameHeaderBytes + int(h.Bytes)
	}
	return frames
}

func (c *Copy) write() {
	r := c.log.replica
	if c.store.full && !c.freesSpace {
		c.err = core.ErrDiskFull
	}
	if c.align(c.piece); r.paused || !c.log.following {
		c.piece.State = nil // the next piece carries it again
	}
	r.paused = r.paused || c.piece.State != nil
	c.store.jobs.submit(&funcJob{run: c.writePiece, done: c.written})
}

// writePiece runs on a worker.
func (c *Copy) writePiece() error {
	if c.err != nil {
		return c.err
	}
	if err := c.dataDir.Write(c.piece); err != nil || c.piece.State == nil {
		return err
	}
	return c.dataDir.Finish(c.piece.State)
}

func (c *Copy) written(err error) {
	c.store.stats.CopiedBytes += uint64(len(c.piece.Frames))
	switch {
	case err != nil:
		c.store.log.Warn("cannot write data copied from another replica; will retry",
			append(c.log.logAttrs(), "error", err)...)
		c.fail(err)
	case c.cancelled:
		c.fail(ErrCopyCancelled)
	case c.piece.State != nil:
		c.store.installing = append(c.store.installing, c)
	default:
		c.keepIntact()
		c.notify(false, nil)
	}
}

func (c *Copy) notify(installed bool, err error) {
	done := c.done
	c.piece, c.done = nil, nil
	done(installed, err)
}

// fail ends a copy that has a Write in progress.
func (c *Copy) fail(err error) {
	if c.piece.State != nil {
		c.log.replica.paused = false
	}
	c.discard()
	c.notify(false, fmt.Errorf("copy of %s: %w", c.log.id, err))
}

// Cancel abandons the copy. A Write in progress still calls done, and may install the copy.
func (c *Copy) Cancel() {
	if c.done == nil && !c.cancelled && c.log.replica.copy == c {
		c.discard()
	}
	c.cancelled = true
}

// discard removes the copy's directory. The next copy or startup removes any leftovers.
func (c *Copy) discard() {
	c.cancelled = true
	c.store.jobs.submit(&funcJob{
		run: func() error { return removeDir(c.dataDir.Files, c.dataDir.Dir) },
		done: func(err error) {
			if c.log.replica.copy = nil; err != nil {
				c.store.log.Warn("cannot remove an unfinished replica copy", "folder", c.dataDir.Dir,
					"error", err)
			}
		}})
}
