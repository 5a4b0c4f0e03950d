package segment

import (
	"fmt"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// ownPieceBytes is how much a copy takes from the log that it replaces at a time.
const ownPieceBytes = 1 << 20

// Copy is a copy of another replica on its way to take the place of a log. It grows in a folder of
// its own, and the log stays what it is until the last piece is durable.
type Copy struct {
	// Diverged says that the log has another history than the source: nothing is taken from it.
	Diverged bool

	store  *Store
	log    *Log
	folder transfer.Folder

	// Of the Write that is under way; done is nil without one.
	piece *transfer.Piece
	done  func(installed bool, err error)
	err   error

	cancelled bool
	swapping  bool // the log has given up its files, and there is no way back
}

// BeginCopy begins a copy for a replicated log that follows. ErrStoreBusy passes soon.
func (s *Store) BeginCopy(l *Log) (*Copy, error) {
	r := l.replica
	switch err := s.takesFrames(l); {
	case err != nil:
		return nil, err
	case r.copy != nil || r.unsynced > 0:
		// The journal may still call the copy before this one finished.
		return nil, ErrStoreBusy
	case s.full:
		return nil, core.ErrDiskFull
	}
	r.copy = &Copy{store: s, log: l, folder: transfer.Folder{Files: s.ports.FS,
		Dir: format.CopyDir(l.id.Partition), SegmentBytes: l.options.SegmentBytes,
		Header: s.newSegment(l, l.nextSegment, 0, 0, s.random()).header}}
	return r.copy, nil
}

// HasRoomForCopy says whether the disk holds a log a second time, with as much to spare.
func (s *Store) HasRoomForCopy(l *Log) bool { return s.space.free > 2*l.SizeBytes() }

// Next is what ReadPiece is to be asked for, while no Write is under way.
func (c *Copy) Next() core.Index { return c.folder.Next.Index }

// Write takes over the next piece; done is called later. A piece with a state has the copy
// installed: the log takes no frame from here on, until it is the copy and its owner has heard
// Restore. So the caller removes a state that is older than the log. After an error the copy has
// ended, and the log is as it was.
func (c *Copy) Write(p *transfer.Piece, done func(installed bool, err error)) {
	core.Assert(c.done == nil && !c.cancelled, "a copy must receive one piece at a time")
	c.piece, c.done = p, done
	at := c.folder.Next
	if p.First.Index != 0 {
		at = p.First
	}
	if p.Gap(at) == 0 || c.Diverged {
		c.write()
		return
	}
	// The log may have what damage has taken from the source.
	p.State = nil
	r := c.log.replica
	early := r.applied < min(r.commit, at.Index+p.Gap(at)-1)
	c.store.ReadPiece(c.log, at.Index, ownPieceBytes, func(own *transfer.Piece, err error) {
		if c.err = err; early {
			p.Frames = nil // they are asked for again, behind the sync that the read has asked for
		} else if err == nil && len(own.Frames) > 0 && own.Gap(at) < p.Gap(at) {
			p.Frames, p.Compacted = own.Frames, own.Compacted
		}
		c.write()
	})
}

func (c *Copy) write() {
	r := c.log.replica
	if c.store.full {
		c.err = core.ErrDiskFull
	}
	if r.paused || !c.log.follows {
		c.piece.State = nil // it comes again with the next piece
	}
	r.paused = r.paused || c.piece.State != nil
	c.store.jobs.submit(&copyJob{run: c.writePiece, done: c.written})
}

// writePiece runs on a worker.
func (c *Copy) writePiece() error {
	if c.err != nil {
		return c.err
	}
	if err := c.folder.Write(c.piece); err != nil || c.piece.State == nil {
		return err
	}
	return c.folder.Finish(c.piece.State)
}

func (c *Copy) written(err error) {
	c.store.stats.CopiedBytes += uint64(len(c.piece.Frames))
	switch {
	case err != nil:
		c.store.log.Warn("cannot write data copied from another replica; will retry",
			append(c.log.attributes(), "error", err)...)
		c.fail(err)
	case c.cancelled:
		c.fail(ErrCopyCancelled)
	case c.piece.State != nil:
		c.store.installing = append(c.store.installing, c)
	default:
		c.tell(false, nil)
	}
}

func (c *Copy) tell(installed bool, err error) {
	done := c.done
	c.piece, c.done = nil, nil
	done(installed, err)
}

// fail ends a copy whose Write is under way.
func (c *Copy) fail(err error) {
	if c.piece.State != nil {
		c.log.replica.paused = false
	}
	c.discard()
	c.tell(false, fmt.Errorf("copy of %s: %w", c.log.id, err))
}

// Cancel gives the copy up. A Write that is under way is still told, and may have installed it.
func (c *Copy) Cancel() {
	if c.done == nil && !c.cancelled && c.log.replica.copy == c {
		c.discard()
	}
	c.cancelled = true
}

// discard removes the folder. What is left of it goes with the next copy, or the next start.
func (c *Copy) discard() {
	c.cancelled = true
	c.store.jobs.submit(&copyJob{
		run: func() error { return removeFolder(c.folder.Files, c.folder.Dir) },
		done: func(err error) {
			if c.log.replica.copy = nil; err != nil {
				c.store.log.Warn("cannot remove an unfinished replica copy", "folder", c.folder.Dir,
					"error", err)
			}
		}})
}

// copyJob is a step of a copy on a worker.
type copyJob struct {
	run  func() error
	done func(error)
	err  error
}

// Run does the step.
func (j *copyJob) Run() { j.err = j.run() }

// Done goes on behind it.
func (j *copyJob) Done() { j.done(j.err) }
