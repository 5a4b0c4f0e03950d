package segment

import (
	"errors"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/segment/format"
)

// removals deletes files that are no longer used.
type removals struct {
	*environment
	jobs      *jobQueue
	files     *fileCache
	positions *positionCache
	retries   []*segment // segments without readers whose files are still in use

	unfinished map[*Log]removalCounts // only the logs that have any
}

// removalCounts counts the removals in a log's directory that wait for a retry, and those that are running: they are
// submitted, or wait for a reader. The directory can't be replaced while one is running, because the new files may have
// the same names.
type removalCounts struct{ waiting, running int }

// count adds to a log's counts.
func (s *removals) count(l *Log, waiting, running int) {
	n := s.unfinished[l]
	n.waiting, n.running = n.waiting+waiting, n.running+running
	if l == nil || n == (removalCounts{}) {
		delete(s.unfinished, l)
		return
	}
	if s.unfinished == nil {
		s.unfinished = make(map[*Log]removalCounts)
	}
	s.unfinished[l] = n
}

// removalRetriesMax limits the failed jobs that wait for a retry. Files beyond it stay until the next startup.
const removalRetriesMax = 4096

// removeFiles unlinks files whose names are never used again, and retries after an error. It then fsyncs dir,
// unless it is "".
func (s *removals) removeFiles(dir string, names ...string) { s.removeLogFiles(nil, dir, names...) }

// removeLogFiles is removeFiles for files in a log's directory, whose names a later replica may reuse.
func (s *removals) removeLogFiles(l *Log, dir string, names ...string) {
	s.submit(l, &removeFilesJob{removals: s, log: l, dir: dir, names: names})
}

// submit starts the first attempt of a removal in a log's directory.
func (s *removals) submit(l *Log, j fileJob) {
	s.count(l, 0, 1)
	s.jobs.submit(j)
}

// removeSegment removes a segment's files once no read uses them.
func (s *removals) removeSegment(g *segment) {
	g.removing = true
	s.removeIfUnused(g)
	if g.removal == nil && !g.removed && !g.removalCounted {
		g.removalCounted = true
		s.count(g.log, 0, 1) // the log no longer lists the segment, so nothing else waits for its readers
	}
}

// unpin ends a reader's use of a segment.
func (s *removals) unpin(g *segment) {
	g.readers--
	s.removeIfUnused(g)
}

// removeIfUnused removes a segment that waited for its last reader.
func (s *removals) removeIfUnused(g *segment) {
	if !g.removing || g.readers > 0 || g.removed || g.removal != nil && g.removal.waits {
		return
	}
	if g.users > 0 || g.indexJob != nil || g.file != 0 && !s.files.close(g) {
		s.retries = append(s.retries, g)
		return
	}
	g.removed = true
	g.index = nil
	s.positions.invalidate(g)
	if g.removal != nil {
		g.removal.start()
		return
	}
	if !g.removalCounted {
		s.count(g.log, 0, 1)
	}
	s.jobs.submit(s.newJob(g))
}

// removeSegmentNow synchronously removes a segment at startup.
func (s *removals) removeSegmentNow(g *segment) error {
	r := s.newJob(g)
	r.Run()
	return r.err
}

// removeFilesJob is the job that unlinks files and fsyncs their directory.
type removeFilesJob struct {
	removals *removals
	log      *Log // the log whose directory has the files, or nil
	names    []string
	files    [3]string          // backing array for names when removing a segment
	kept     quarantinedSegment // moved before anything is unlinked
	dir      string
	err      error
	logged   string // the last error that was logged
}

// newJob makes the job that removes a segment's files.
func (s *removals) newJob(g *segment) *removeFilesJob {
	s.quarantineIfKept(g)
	j := &removeFilesJob{removals: s, log: g.log, dir: g.dir(), kept: g.quarantined(),
		files: [3]string{g.statePath(), g.stem() + format.IndexExtension, g.path}}
	if j.names = j.files[:]; g.keep {
		j.names = append(j.names, g.stem()+format.KeepExtension)
	}
	return j
}

// Run unlinks the files. A missing file is not an error.
func (j *removeFilesJob) Run() {
	files := j.removals.workerFS.deletion
	if j.err = j.kept.move(files); j.err != nil {
		return
	}
	for _, name := range j.names {
		j.err = errors.Join(j.err, format.RemoveIfExists(files, name))
	}
	if j.dir != "" {
		j.err = errors.Join(j.err, format.IgnoreMissing(files.SyncDir(j.dir)))
	}
}

// Done retries after an error.
func (j *removeFilesJob) Done() {
	if j.endAttempt(); j.err == nil {
		return
	}
	j.logFailure()
	if s := j.removals; len(s.jobs.failed) < removalRetriesMax {
		s.count(j.log, 1, 0)
		s.jobs.retry(j)
	}
}

// beginRetry is called when the job is submitted again.
func (j *removeFilesJob) beginRetry() {
	j.removals.count(j.log, -1, 1)
	j.dropStaleWork()
}

// endAttempt is called when the job has run.
func (j *removeFilesJob) endAttempt() { j.removals.count(j.log, 0, -1) }

// logFailure logs the job's error, unless the previous attempt had the same one.
func (j *removeFilesJob) logFailure() {
	if text := j.err.Error(); text != j.logged {
		j.logged = text
		j.removals.log.Warn("files could not be removed", "files", j.names, "error", j.err)
	}
}

// dropStaleWork empties the job if its names may belong to other files by now. The old files go with their
// directory when a log is dropped or replaced by a copy.
func (j *removeFilesJob) dropStaleWork() {
	l := j.log
	if l == nil {
		return
	}
	reused := slices.ContainsFunc(l.segments, func(g *segment) bool {
		return slices.ContainsFunc(j.names, func(name string) bool { return strings.HasPrefix(name, g.stem()) })
	})
	if reused || l.state == logDropped || l.swapping() {
		j.names, j.dir, j.kept = nil, "", quarantinedSegment{}
	}
}

// Recovery takes a log's first segment file as its local start, and a missing file after that as
// corruption. Offloaded segments are not before the log start, so a crash must not leave a gap among
// them. Each removal is therefore durable before the next one begins.

// removeInOrder removes a log's first segment, after the ones that were passed earlier.
func (s *removals) removeInOrder(g *segment) {
	last := &g.log.retention.lastRemoval
	g.removal = &orderedRemoval{removeFilesJob: s.newJob(g), segment: g, waits: *last != nil}
	if *last != nil {
		(*last).next = g.removal
	}
	*last = g.removal
	s.removeSegment(g)
}

// orderedRemoval is the job that removes one of those segments.
type orderedRemoval struct {
	*removeFilesJob
	segment *segment
	next    *orderedRemoval
	waits   bool // an earlier removal has not finished
}

// start submits the job.
func (j *orderedRemoval) start() {
	if j.log.state == logDropped {
		j.dropStaleWork()
	}
	j.removals.submit(j.log, j)
}

// Done starts the next removal, or retries this one.
func (j *orderedRemoval) Done() {
	s, l := j.removals, j.segment.log
	if j.endAttempt(); j.err != nil && l.state != logDropped {
		j.logFailure()
		s.count(l, 1, 0)
		s.jobs.retry(j)
		return
	}
	if l.retention.lastRemoval == j {
		l.retention.lastRemoval = nil
	}
	if j.next != nil {
		j.next.waits = false
		s.removeIfUnused(j.next.segment)
	}
}
