package segment

import (
	"path"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// DropLog deletes a partition. Its frames are released without being flushed, its files are
// unlinked on a worker, and done is called after the directory fsync. The caller must have made the
// deletion durable, so that any leftovers after a crash belong to an ID recorded as deleted.
//
// A replicated log may be recreated with the same ID, so the drop is first written to the journal.
func (s *Store) DropLog(l *Log, done func()) {
	core.Assert(l.state != logDropped, "a log is dropped once")
	l.state = logDropped
	l.onDropped = done
	l.largeBytes, l.placeSync = 0, false // none of its frames will be written
	delete(s.logs.byID, l.id.Partition)
	s.snapshots.charge(l, 0)
	if l.applier != nil {
		s.states.cancel(l) // its index will never be applied
	}
	if l.replica != nil {
		l.following = true
		if c := l.replica.copy; c != nil {
			c.Cancel()
		}
		s.removing[l.id.Partition] = l
		s.logs.checkpoint(checkpointWrite{log: l, flags: format.CheckpointDropped})
	}
	s.dropping = append(s.dropping, l)
	s.stepDrops()
}

// stepDrops removes the dropped logs that have no I/O in flight.
func (s *Store) stepDrops() { s.dropping = slices.DeleteFunc(s.dropping, s.dropStep) }

func (s *Store) dropStep(l *Log) bool {
	if r := l.replica; r != nil &&
		(r.unsyncedCheckpoints > 0 || r.paused || r.copy != nil || s.compactor.target == l) {
		return false
	}
	if l.writing.writer != nil || l.journal.groups > 0 || l.writing.finalizing > 0 || s.removals.unfinished[l].running > 0 ||
		l.states.busy && l.chunkWithSnapshot() == nil {
		return false
	}
	for _, g := range l.segments {
		if g.inUse() || g.file != 0 && !s.files.close(g) {
			return false
		}
	}
	s.tails.freeChunks(l)
	s.tails.release(l)
	var kept []quarantinedSegment
	for _, g := range l.segments {
		if g.quarantineDir != "" {
			kept = append(kept, g.quarantined())
		}
	}
	l.chunks, l.pending, l.segments = chunkDeque{}, pendingRing{}, nil
	l.leaveJournal()
	s.logs.writeback.dropped(l)
	s.removeDropped(l, kept)
	return true
}

// droppedLog stands for every dropped log in the journal's usages. Nothing modifies it.
var droppedLog = &Log{state: logDropped}

// leaveJournal removes the journal's references to a dropped log. They would keep it and its owner in memory
// until their files are recycled, which can take days.
func (l *Log) leaveJournal() { l.redirectUsages(droppedLog) }

// redirectUsages makes the journal's usages of l refer to another log.
func (l *Log) redirectUsages(to *Log) {
	f, i := l.journal.file, l.journal.usageIndex
	for l.journal.file = nil; f != nil && i < len(f.usages) && f.usages[i].log == l; {
		t := &f.usages[i]
		t.log, f, i = to, t.previousFile, t.previousIndex
	}
}

// removePartitionDir durably removes a partition's directory, and the topic's directory if this was its last partition.
func removePartitionDir(files core.FS, dir string) error {
	if err := removeDir(files, dir); err != nil {
		return err
	}
	topic := path.Dir(dir)
	if left, err := files.List(topic); err == nil && len(left) == 0 && files.Remove(topic) == nil {
		return files.SyncDir(format.TopicsDir)
	}
	return nil
}

// removeDir durably removes a directory. A missing directory is not an error.
func removeDir(files core.FS, dir string) error {
	if err := files.RemoveAll(dir); err != nil {
		return err
	}
	return format.IgnoreMissing(files.SyncDir(path.Dir(dir)))
}

// removeDropped removes a dropped log's files, and retries until they are gone. The drop of a replica is reported only
// then, and any other after the first attempt.
func (s *Store) removeDropped(l *Log, kept []quarantinedSegment) {
	reported := false
	job := &funcJob{run: func() error {
		for _, q := range kept {
			if err := q.move(s.workerFS.deletion); err != nil {
				return err
			}
		}
		return removePartitionDir(s.workerFS.deletion, l.id.dir())
	}}
	job.done = func(err error) {
		switch {
		case err != nil && l.replica != nil:
			s.log.Warn("cannot remove a replica's directory; will retry", "folder",
				l.id.dir(), "error", err)
			s.jobs.retry(job)
			return
		case err != nil:
			if !reported {
				s.log.Warn("cannot remove a deleted partition's directory; will retry", "folder", l.id.dir(), "error", err)
			}
			s.jobs.retry(job)
		case l.replica != nil:
			s.finishRemoval(l)
		}
		if l.onDropped != nil && !reported {
			l.onDropped()
		}
		reported = true
	}
	s.jobs.submit(job)
}

// finishRemoval allows a partition's next log to write, now that the previous log's directory is
// gone.
func (s *Store) finishRemoval(l *Log) {
	s.scrubber.saved.leaving = slices.DeleteFunc(s.scrubber.saved.leaving, func(other *Log) bool { return other == l })
	if s.removing[l.id.Partition] == l {
		delete(s.removing, l.id.Partition)
	}
	for _, w := range s.logs.checkpoints {
		if r := w.log.replica; r.predecessor == l {
			r.predecessor = nil
		}
	}
}
