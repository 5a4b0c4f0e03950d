package segment

import (
	"errors"

	"github.com/pulsemq/pulsemq/segment/format"
)

// removals deletes files that are no longer used.
type removals struct {
	*environment
	jobs      *jobQueue
	files     *fileCache
	positions *positionCache
	retries   []*segment // segments whose file could not be closed yet
}

// removeFiles unlinks files that nothing uses anymore. It then fsyncs dir, unless it is "".
func (s *removals) removeFiles(dir string, names ...string) {
	s.jobs.submit(&removeFilesJob{environment: s.environment, dir: dir, names: names})
}

// removeSegment removes a segment's files once no read uses them.
func (s *removals) removeSegment(g *segment) {
	g.removing = true
	s.removeIfUnused(g)
}

// unpin ends a reader's use of a segment.
func (s *removals) unpin(g *segment) {
	g.readers--
	s.removeIfUnused(g)
}

// removeIfUnused removes a segment that waited for its last reader.
func (s *removals) removeIfUnused(g *segment) {
	if !g.removing || g.readers > 0 || g.users > 0 || g.indexJob != nil || g.removed ||
		g.removal != nil && g.removal.waits {
		return
	}
	if g.file != 0 && !s.files.close(g) {
		s.retries = append(s.retries, g)
		return
	}
	g.removed = true
	g.index = nil
	s.positions.invalidate(g)
	if g.removal != nil {
		g.removal.start()
	} else {
		s.jobs.submit(s.newJob(g))
	}
}

// removeSegmentNow synchronously removes a segment at startup.
func (s *removals) removeSegmentNow(g *segment) error {
	r := s.newJob(g)
	r.Run()
	return r.err
}

// removeFilesJob is the job that unlinks files and fsyncs their directory.
type removeFilesJob struct {
	environment *environment
	names       []string
	files       [3]string // backing array for names when removing a segment
	dir         string
	err         error
}

// newJob makes the job that removes a segment's files.
func (s *removals) newJob(g *segment) *removeFilesJob {
	j := &removeFilesJob{environment: s.environment, dir: g.dir(),
		files: [3]string{g.statePath(), g.stem() + format.IndexExtension, g.path}}
	j.names = j.files[:]
	return j
}

// Run unlinks the files. A missing file is not an error.
func (j *removeFilesJob) Run() {
	files := j.environment.workerFS.deletion
	for _, name := range j.names {
		j.err = errors.Join(j.err, format.RemoveIfExists(files, name))
	}
	if j.dir != "" {
		j.err = errors.Join(j.err, format.IgnoreMissing(files.SyncDir(j.dir)))
	}
}

// Done logs any error.
func (j *removeFilesJob) Done() {
	if j.err != nil {
		j.environment.log.Warn("files could not be removed", "files", j.names, "error", j.err)
	}
}

// Recovery takes a log's first segment file as its local start, and a missing file after that as
// corruption. Offloaded segments are not before the log start, so a crash must not leave a gap among
// them. Each removal is therefore durable before the next one begins.

// removeInOrder removes a log's first segment, after the ones that were passed earlier.
func (s *removals) removeInOrder(g *segment) {
	last := &g.log.retention.lastRemoval
	g.removal = &orderedRemoval{removals: s, segment: g, waits: *last != nil}
	if *last != nil {
		(*last).next = g.removal
	}
	*last = g.removal
	s.removeSegment(g)
}

// orderedRemoval is the job that removes one of those segments.
type orderedRemoval struct {
	*removeFilesJob
	removals *removals
	segment  *segment
	next     *orderedRemoval
	waits    bool // an earlier removal has not finished
	failed   bool // a failure was logged
}

// start submits the job. A dropped log's files go with its directory, and a new replica of the
// partition may reuse their names.
func (j *orderedRemoval) start() {
	if j.removeFilesJob = j.removals.newJob(j.segment); j.segment.log.state == logDropped {
		j.names, j.dir = nil, ""
	}
	j.removals.jobs.submit(j)
}

// Done starts the next removal, or retries this one.
func (j *orderedRemoval) Done() {
	s, l := j.removals, j.segment.log
	if j.err != nil && l.state != logDropped {
		if !j.failed {
			j.removeFilesJob.Done()
		}
		j.err, j.failed = nil, true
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
