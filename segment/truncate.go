package segment

import (
	"errors"
	"io/fs"
	"path"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/background"
	"github.com/pulsemq/pulsemq/segment/format"
)

// Truncate removes a replicated log's entries at and after an index, including durable ones. It
// returns false and changes nothing if the log has I/O in flight, and the caller should retry
// later. Applied entries are never removed.
//
// Nothing is overwritten. A new generation starts at the index, and its checkpoint becomes durable
// before any of its frames; until then, a crash restores the old entries. The segment that contains
// the index ends there. If there are later segments, the log accepts no frames until they are
// removed.
func (s *Store) Truncate(l *Log, next core.Index) bool {
	if next > l.index {
		return true
	}
	if next <= l.replica.applied || s.checkWritable(l) != nil {
		return false
	}
	last, end := l.replica.lastBefore(next)
	if !s.quiesce(l, last+1) {
		return false
	}
	if last+1 < next { // corrupt entries just before next go too, and may have been acked
		next, l.replica.suspect, l.replica.trustAt = last+1, true, 0
	}
	s.StepDown(l)
	l.durableIndex, l.durable = last, end
	// A truncation does not repair lost state. See RecordLostState.
	l.corruptRanges = slices.DeleteFunc(l.corruptRanges, func(d CorruptRange) bool {
		return d.IndexFirst >= next || (d.Start > end || d.IndexNext == 0 && d.Start == end) && d.Cause != errStateLost
	})
	for i := range l.corruptRanges {
		l.corruptRanges[i].Next = min(l.corruptRanges[i].Next, end)
	}
	s.states.cancel(l)
	var done func()
	if g := l.active(); g != nil && g.lastIndex >= next {
		done = s.truncateSegments(l)
	}
	s.truncateToDurable(l)
	l.generation, l.generationStart = l.generation+1, next
	s.logs.checkpointFirst(l, done)
	s.logs.activate(l)
	return true
}

// quiesce reports whether the whole log is durable and its segments from an index on are unused. It
// requests any missing fsyncs.
func (s *Store) quiesce(l *Log, next core.Index) bool {
	if l.pending.count > 0 || l.lastIssuedIndex() > l.sealed.Index {
		s.logs.requestSyncAll(l)
		s.logs.kick(l)
		return false
	}
	if l.writing.writer != nil || l.journal.groups > 0 || l.writing.finalizing > 0 {
		return false
	}
	return !slices.ContainsFunc(l.segments, func(g *segment) bool {
		if g.lastIndex+1 < next {
			return false
		}
		s.scrubber.detach(g)
		return g.inUse()
	})
}

// truncateSegments ends a log's segments at its durable point. It returns a function, possibly nil,
// to call once the truncation is durable in the journal.
func (s *Store) truncateSegments(l *Log) func() {
	s.tails.freeChunks(l) // the segments have every frame that remains
	l.issued, l.sealed = 0, format.SealedPoint{}
	var gone []*segment
	for g := l.active(); g != nil && g.header.BaseIndex > l.durableIndex; g = l.active() {
		gone = append(gone, g)
		l.segments = l.segments[:len(l.segments)-1]
	}
	j := &truncateJob{store: s, log: l, next: l.durableIndex + 1, offset: l.durable, removed: gone}
	if g := l.active(); g != nil {
		g.lastIndex, g.next = min(g.lastIndex, l.durableIndex), min(g.next, l.durable)
		g.index, g.indexFrom, g.statsKnown = nil, 0, false
		s.positions.invalidate(g)
		l.sealed, l.writing.rollWanted = g.end(), true
		j.index = g.stem() + format.IndexExtension
	}
	if len(gone) == 0 && l.active().header.Segment+1 == l.nextSegment && !l.active().ended {
		return nil // no later file was ever created
	}
	l.replica.paused = true
	return func() { s.jobs.submit(j) }
}

// truncateJob is the job that removes the segments that start at or after an index. It lists the
// directory, because a file left by an earlier failed removal would overlap the next segment.
type truncateJob struct {
	store   *Store
	log     *Log
	next    core.Index
	offset  core.Offset
	removed []*segment // the removed segments that the log knew of
	index   string     // index file of the last remaining segment, or ""
	err     error
}

// Run removes the files and fsyncs the directory.
func (j *truncateJob) Run() { j.err = j.remove(j.store.awaitedFS(background.Deletion), j.log.id.dir()) }

func (j *truncateJob) remove(files core.FS, dir string) error {
	entries, err := files.List(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		base, _, extension, ok := format.ParseSegmentName(e.Name)
		if !ok || extension != format.LogExtension || base < j.offset {
			continue
		}
		name := path.Join(dir, e.Name)
		remove := base > j.offset ||
			slices.ContainsFunc(j.removed, func(g *segment) bool { return g.path == name })
		if !remove {
			h, err := format.ReadFileHeader(files, name)
			if err != nil && !errors.Is(err, format.ErrFileHeader) &&
				!errors.Is(err, fs.ErrNotExist) {
				return err
			}
			remove = h.BaseIndex >= j.next
		}
		if remove {
			if err := format.RemoveIfExists(files, name); err != nil {
				return err
			}
		}
	}
	if j.index != "" {
		if err := format.RemoveIfExists(files, j.index); err != nil {
			return err
		}
	}
	return files.SyncDir(dir)
}

// Done unpauses the log, or retries the job after an error.
func (j *truncateJob) Done() {
	s, l := j.store, j.log
	if j.err != nil && l.state != logDropped {
		s.log.Warn("cannot remove truncated segments; will retry", "log",
			l.id.String(), "error", j.err)
		s.jobs.retry(j)
		return
	}
	for _, g := range j.removed {
		s.removals.removeSegment(g) // releases its descriptor and index
	}
	l.replica.paused = false
}
