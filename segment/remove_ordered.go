package segment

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
