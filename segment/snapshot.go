package segment

// snapshots takes snapshots of the logs' derived state.
type snapshots struct {
	*environment
	jobs   *jobQueue
	logs   *logLists
	states *stateJobs
	tails  *tails
}

// due reports whether a log should take a snapshot now.
func (s *snapshots) due(l *Log) bool {
	return l.states.bytes >= s.options.StateBytes && !l.states.busy && l.states.retryAt <= s.mono
}

// take asks the owner for a snapshot of its state at the log's end. The snapshot is written to a
// .state file once the segment is durable up to that point. If the log has an applier, the request
// to the owner is delayed until that point is applied.
func (s *snapshots) take(l *Log) {
	c := l.chunks.last()
	if c == nil || l.states.busy || l.state != logServing || l.opening != 0 || l.openNeeded ||
		c.state == chunkSealed && c.segment != l.active() {
		return
	}
	if c.state == chunkOpen {
		s.tails.closeChunk(c)
	}
	c.snapshot = s.states.newJob(l)
	if r := l.applier; r != nil && l.AppliedIndex() < l.index {
		r.pendingSnapshot, c.snapshot.State.Index = c.snapshot, l.index
	} else {
		c.snapshot.State.Owner = l.owner.Snapshot(c.snapshot.State.Owner[:0])
	}
	c.snapshot.State.Term, c.snapshot.State.Generation = l.term, l.generation
	l.states.busy = true
	l.states.bytes = 0
	if c.state == chunkSealed {
		s.write(l, c)
		return
	}
	s.logs.requestFlush(l, c.lastIndex)
}

// writeIfSealed writes a snapshot that was waiting for its frames to become durable in the segment.
func (s *snapshots) writeIfSealed(l *Log) {
	for i := l.issued - 1; i >= 0; i-- {
		if c := l.chunks.at(i); c.snapshot != nil && c.state == chunkSealed {
			s.write(l, c)
			break
		}
	}
}

// write submits the job that writes a chunk's snapshot to a .state file. If the owner has not yet
// applied the log up to the snapshot's index, stateJobs.applied submits the job later instead.
func (s *snapshots) write(l *Log, c *chunk) {
	j, g := c.snapshot, c.segment
	c.snapshot = nil
	j.segment = g
	j.Files, j.TempPath, j.Segment = s.ports.FS, g.stateTempPath(), g.header
	x := &j.State
	x.Index, x.Segment, x.Position = c.lastIndex, g.header.Segment, c.position+int64(c.bytes())
	x.NextOffset, x.LogStart = c.next, min(l.startAt(c.lastIndex), c.next)
	x.Epochs.Starts = append(x.Epochs.Starts[:0], l.epochs.Starts...)
	x.Epochs.Truncate(c.lastIndex + 1)
	if l.applier == nil || l.applier.pendingSnapshot != j {
		s.jobs.submit(j)
	}
}
