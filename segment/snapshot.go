package segment

import "github.com/pulsemq/pulsemq/segment/format"

// Recovery reads everything after a log's newest state file. Options.StateBytes limits that for one
// log, and these constants limit it for a shard with many.
const (
	// stateBudgetLogs times Options.StateBytes is the budget for all logs of a shard.
	stateBudgetLogs = 32
	// A log never writes a state for less than Options.StateBytes divided by stateEarlyDivisor. A
	// shard with more than stateBudgetLogs * stateEarlyDivisor logs can therefore exceed its budget.
	stateEarlyDivisor = 32
)

// snapshots takes snapshots of the logs' derived state.
type snapshots struct {
	*environment
	jobs   *jobQueue
	logs   *logLists
	states *stateJobs
	tails  *tails

	charged int64 // the sum of logStates.charged
}

// charge sets how many bytes of the shard's budget a log uses.
func (s *snapshots) charge(l *Log, bytes int64) {
	s.charged += bytes - l.states.charged
	l.states.charged = bytes
}

// worthTaking reports whether a log has grown enough to take a snapshot before Options.StateBytes.
func (s *snapshots) worthTaking(l *Log) bool {
	return l.states.charged > s.options.StateBytes/stateEarlyDivisor
}

// due reports whether a log should take a snapshot now. That is the case after Options.StateBytes,
// or earlier if the log's bytes reach half of the shard's unused budget. As the budget fills up, the
// largest logs therefore go first, a few at a time.
func (s *snapshots) due(l *Log) bool {
	if l.states.busy || l.states.retryAt > s.mono {
		return false
	}
	return l.states.bytes >= s.options.StateBytes || s.framesDue(l) ||
		s.worthTaking(l) && (s.charged+2*l.states.charged)/stateBudgetLogs >= s.options.StateBytes
}

// take asks the owner for a snapshot of its state at the log's end. The snapshot is written to a
// .state file once the segment is durable up to that point. If the log has an applier, the request
// to the owner is delayed until that point is applied.
func (s *snapshots) take(l *Log) {
	if l.states.busy || l.state != logServing || l.opening != 0 || l.openNeeded {
		return
	}
	switch c, g, end := l.chunks.last(), l.active(), l.states.evictedEnd; {
	case c == nil:
		if g != nil && end == g.end() && end.Index == l.index {
			s.write(l, s.newJob(l), g, end)
		}
	case c.state == chunkSealed:
		if c.segment == g {
			s.write(l, s.newJob(l), g, c.end())
		}
	default:
		s.tails.closeOpenChunk(l)
		c.snapshot = s.newJob(l)
		s.logs.requestFlush(l, c.lastIndex)
	}
}

// newJob returns a job with the log's current state.
func (s *snapshots) newJob(l *Log) *stateJob {
	j := s.states.newJob(l)
	if r := l.applier; r != nil && l.AppliedIndex() < l.index {
		r.pendingSnapshot, j.State.Index = j, l.index
	} else {
		j.saveOwner()
	}
	j.State.Term, j.State.Generation = l.term, l.generation
	l.states.busy = true
	l.states.bytes = 0
	s.charge(l, 0)
	return j
}

// writeIfSealed writes a snapshot that was waiting for its frames to become durable in the segment.
func (s *snapshots) writeIfSealed(l *Log) {
	for i := l.issued - 1; i >= 0; i-- {
		if c := l.chunks.at(i); c.snapshot != nil && c.state == chunkSealed {
			j := c.snapshot
			c.snapshot = nil
			s.write(l, j, c.segment, c.end())
			break
		}
	}
}

// write submits the job that writes a snapshot to a .state file. If the owner has not yet applied
// the log up to the snapshot's index, stateJobs.applied submits the job later instead.
func (s *snapshots) write(l *Log, j *stateJob, g *segment, at format.SealedPoint) {
	j.segment = g
	j.Files, j.TempPath, j.Segment = s.workerFS.states, g.stateTempPath(), g.header
	x := &j.State
	x.Index, x.Segment, x.Position = at.Index, at.Segment, at.Position
	start, trimmed := l.startAt(at.Index)
	x.NextOffset, x.LogStart, x.Expired = at.NextOffset, min(start, at.NextOffset), 0
	x.KnownTrim = min(l.knownTrimAt(at.Index), x.LogStart)
	if s.storesExpiry() {
		x.Expired = max(x.LogStart-trimmed, 0)
	}
	x.Epochs.Starts = append(x.Epochs.Starts[:0], l.epochs.Starts...)
	x.Epochs.Truncate(at.Index + 1)
	if l.applier == nil || l.applier.pendingSnapshot != j {
		s.jobs.submit(j)
	}
}

// end returns the point just after a chunk that has been written to its segment.
func (c *chunk) end() format.SealedPoint {
	return format.SealedPoint{Segment: c.segment.header.Segment,
		Position: c.position + int64(c.bytes()), Index: c.lastIndex, NextOffset: c.next}
}
