package segment

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strconv"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/segment/suspect"
	"github.com/pulsemq/pulsemq/segment/transfer"
)

// A finished copy replaces its log in four steps:
//
// 1. The log quiesces and releases its memory and files. 2. A checkpoint records that the copy
// supersedes the log, and restates the replica's Promise. Startup removes the copy if it finds no
// such checkpoint, and otherwise performs step 3. 3. The segments that a repair has kept move to
// the copy's directory. The log's directory is removed, and the copy's is renamed to it. 4. The log
// takes on the copy's contents, and an ordinary checkpoint records that.

var errCopyGap = errors.New("this log was copied from a replica that was also missing these records")

// swapping reports whether the log is between steps 1 and 4.
func (l *Log) swapping() bool {
	return l.replica != nil && l.replica.copy != nil && l.replica.copy.swapping
}

// stepInstalls continues installing the copies whose logs have quiesced.
func (s *Store) stepInstalls() {
	waiting := s.installing
	s.installing = nil
	for _, c := range waiting {
		switch {
		case c.cancelled || s.stopping:
			c.fail(ErrCopyCancelled)
		case c.log.retention.lastRemoval == nil && s.closeFiles(c.log):
			c.swap()
		default:
			s.installing = append(s.installing, c)
		}
	}
}

// closeFiles closes a log's files once nothing uses them or is about to.
func (s *Store) closeFiles(l *Log) bool {
	s.states.cancel(l)
	return l.state == logServing && s.quiesce(l, 0) && !l.states.busy && s.removals.unfinished[l].running == 0 &&
		s.compactor.target != l && !slices.ContainsFunc(l.segments, func(g *segment) bool {
		return g.file != 0 && !s.files.close(g)
	})
}

func (c *Copy) swap() {
	s, l := c.store, c.log
	if err := c.checkKept(); err != nil {
		c.fail(err)
		return
	}
	// The owner must reject a bad state now, because the later steps cannot be undone.
	before := l.owner.Snapshot(nil)
	err := l.owner.Restore(c.piece.State.Owner)
	remote := l.remoteOffsets()
	core.Assert(l.owner.Restore(before) == nil, "a log's owner must be able to restore its own state")
	if err != nil {
		s.log.Error("cannot read the state copied from another replica",
			append(l.logAttrs(), "error", err)...)
		c.fail(err)
		return
	}
	if err := c.checkCoverage(remote); err != nil {
		s.log.Error("cannot replace a replica with an incomplete copy; will retry", append(l.logAttrs(), "error", err)...)
		s.Rescan(l) // it may lack those records without knowing it
		l.replica.copyKeepsStart = true
		c.fail(err)
		return
	}
	if last, message := c.lastCopies(remote); len(last) > 0 && !c.quarantines {
		c.markForQuarantine(last, message)
		return
	}
	s.tails.freeChunks(l)
	for _, g := range l.segments {
		s.positions.invalidate(g)
	}
	s.tails.reset(l)
	s.journal.truncate(l, 0)
	c.swapping, l.segments, l.issued, l.dirtyBytes = true, nil, 0, 0
	l.stateLost = c.piece.StateLost
	dir := l.id.dir()
	job := &funcJob{run: func() error { return swapDirs(s.workerFS.copies, c.dataDir.Dir, dir) }}
	job.done = func(err error) {
		switch {
		case l.state == logDropped:
			c.fail(ErrLogDropped)
		case err != nil:
			s.log.Warn("cannot install a replica copy; will retry", "log", l.id.String(),
				"error", err)
			s.jobs.retry(job)
		default:
			c.install()
		}
	}
	s.logs.checkpoint(checkpointWrite{log: l, done: func() { s.jobs.submit(job) }})
}

// swapDirs replaces a log's directory with a copy, unless that has already happened.
func swapDirs(files core.FS, copied, dir string) error {
	if _, err := files.List(copied); err == nil {
		if err := runSteps(
			func() error { return transfer.MoveKept(files, dir, copied) },
			func() error { return quarantineIfMarked(files, dir, copied) },
			func() error { return removeDir(files, dir) },
			func() error { return files.MakeDir(path.Dir(dir)) },
			func() error { return files.SyncDir(format.TopicsDir) },
			func() error { return files.Rename(copied, dir) },
		); err != nil {
			return err
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return format.SyncDirs(files, path.Dir(dir), format.CopiesDir)
}

// install resets the log to the state that startup would recover from its new directory.
func (c *Copy) install() {
	s, l, r, state := c.store, c.log, c.log.replica, c.piece.State
	s.snapshots.charge(l, 0)
	*l = Log{
		id: l.id, options: l.options, owner: l.owner, replica: r, applier: l.applier,
		following: true, tail: l.tail,
		journal: l.journal, listed: l.listed, scrub: l.scrub, usedAt: s.mono,
		start: state.LogStart, trimmed: state.LogStart, knownTrim: state.KnownTrim,
		end: state.NextOffset, written: state.NextOffset,
		durable: state.NextOffset, index: state.Index, writtenIndex: state.Index,
		durableIndex: state.Index, placed: state.Index, epochs: state.Epochs,
		generation: l.generation + 1, generationStart: state.Index + 1,
		nextSegment: max(l.nextSegment, c.dataDir.Header.Segment),
		states:      logStates{index: state.Index},
	}
	for _, copied := range c.dataDir.Segments {
		h := copied.Header
		if before := l.active(); before != nil {
			before.lastIndex, before.next = h.BaseIndex-1, h.BaseOffset
		}
		g := s.newSegment(l, h.Segment, h.BaseOffset, h.BaseIndex, h.Salt)
		g.header, g.position, g.allocated = h, copied.End.Position, copied.End.Position
		l.segments = append(l.segments, g)
	}
	g := l.active()
	g.lastIndex, g.next, g.statePoint, g.stateVerified = l.index, l.end, l.index, true
	l.sealed, l.term = g.end(), l.lastTerm()
	r.copy, r.paused, r.epochStart, r.unapplied = nil, false, 0, unappliedFrames{}
	r.copyKeepsStart = false
	l.setApplied(l.index, l.end)
	core.Assert(l.owner.Restore(state.Owner) == nil, "a log's owner must be able to restore a state that it accepted before")
	g.stateOffloadLimit = l.offloadLimit()
	for _, gap := range c.dataDir.Gaps {
		if gap.Next.Offset > l.start && (gap.Next.Offset > gap.Start.Offset || l.transactional()) {
			s.recordCorruption(l, CorruptRange{Start: gap.Start.Offset, Next: gap.Next.Offset,
				IndexFirst: gap.Start.Index, IndexNext: gap.Next.Index,
				Cause: errCopyGap, proof: suspect.Declare()}, msgMissingRecords)
		}
	}
	if c.piece.StateLost {
		s.RecordLostState(l)
	}
	s.logs.checkpointFirst(l, nil)
	s.logs.activate(l)
	if !c.freesSpace {
		s.stats.Copies++
		s.log.Info("installed a copy of a partition from another node",
			append(l.logAttrs(), "start", l.start, "end", l.end,
				"bytes", l.SizeBytes())...)
	}
	c.notify(true, nil)
	l.owner.Advanced(l)
}

// removeCopies removes this shard's unfinished copies after its logs have been opened.
func (s *Store) removeCopies() {
	entries, _ := s.ports.FS.List(format.CopiesDir) // safe to ignore: a copy empties its directory
	for _, e := range entries {
		n, err := strconv.ParseUint(e.Name, 10, 64)
		id := core.PartitionID(n)
		if p := s.replay.Partitions[id]; err != nil || p != nil && p.OpenFailed || !s.owns(id) {
			continue
		}
		s.removeCopy(id)
	}
}

func (s *Store) removeCopy(id core.PartitionID) {
	if err := removeDir(s.ports.FS, format.CopyDir(id)); err != nil {
		s.log.Warn("cannot remove an unfinished replica copy", "folder", format.CopyDir(id),
			"error", err)
	}
}
