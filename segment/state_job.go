package segment

import (
	"context"
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// stateJob is a log's derived state on its way to a .state file: it is taken at the end
// of a chunk, waits there until the segment holds that chunk durably, and is written by
// a worker. A log has one at a time.
//
// There is one for every Options.StateBytes of a log, so jobs and the memory of their
// files are used again.
type stateJob struct {
	format.StateWrite
	states *stateJobs
	log    *Log
	within *segment // in which the state's point lies
}

// stateJobs are the jobs that write states, kept to be used again.
type stateJobs struct {
	*environment
	jobs *jobQueue
	pool []*stateJob
}

const (
	// statesSpareMax bounds the jobs that are kept to be used again. Partitions that
	// fill up evenly write their states at about the same time.
	statesSpareMax = 256
	// stateSpareBytesMax is how much memory a job that is kept may hold: the file, the
	// same again to compare, and the owner's part of it. The state of a few producers
	// takes less than 10 KB.
	stateSpareBytesMax = 32 << 10
)

// take takes a job for a log.
func (s *stateJobs) take(l *Log) *stateJob {
	n := len(s.pool)
	if n == 0 {
		return &stateJob{states: s, log: l}
	}
	j := s.pool[n-1]
	s.pool[n-1] = nil
	s.pool = s.pool[:n-1]
	j.log = l
	return j
}

// free gives back a job that nobody uses any more.
func (s *stateJobs) free(j *stateJob) {
	if len(s.pool) >= statesSpareMax ||
		cap(j.Room)+cap(j.State.Owner)+cap(j.State.Epochs.Starts)*format.EpochStartBytes > stateSpareBytesMax {
		return
	}
	j.log, j.within = nil, nil
	j.StateWrite = format.StateWrite{Room: j.Room[:0],
		State: format.State{Owner: j.State.Owner[:0],
			Epochs: format.EpochTable{Starts: j.State.Epochs.Starts[:0]}}}
	s.pool = append(s.pool, j)
}

// drop forgets a state that was not handed to a worker.
func (s *stateJobs) drop(c *chunk) {
	if c.snapshot != nil {
		s.free(c.snapshot)
		c.snapshot = nil
	}
}

// applied asks for the state of a replicated log that has waited for its index to be applied.
func (s *stateJobs) applied(l *Log) {
	j := l.replica.state
	l.replica.state = nil
	j.State.Owner = l.owner.Snapshot(j.State.Owner[:0])
	if j.within != nil { // the segment was first
		s.jobs.submit(j)
	}
}

// cancel gives up a log's state unless a worker has it. Another one is due soon.
func (s *stateJobs) cancel(l *Log) {
	r := l.replica
	if c := l.chunkWithSnapshot(); c != nil {
		s.drop(c)
	} else if r != nil && r.state != nil {
		s.free(r.state)
	} else {
		return
	}
	if r != nil {
		r.state = nil
	}
	l.states.busy, l.states.stopTaken = false, false
	l.states.bytes, l.states.retryAt = s.options.StateBytes, s.mono+writerRetryNanos
}

// Done takes the outcome over on the shard.
func (j *stateJob) Done() {
	s, l := j.states, j.log
	defer s.free(j)
	l.states.busy = false
	if l.state == logDropped {
		return
	}
	if j.Err != nil {
		level := slog.LevelWarn
		if l.states.failing {
			level = slog.LevelDebug // told already: on a full disk it is tried every second
		}
		l.states.failing = true
		s.log.Log(context.Background(), level,
			"cannot write a state file; will retry", "log", l.id.String(), "error",
			j.Err)
		l.states.bytes = s.options.StateBytes
		l.states.retryAt = s.mono + writerRetryNanos
		return
	}
	s.stats.StatesWritten++
	l.states.failing = false
	l.states.index = j.State.Index
	j.within.statePoint, j.within.stateVerified = j.State.Index, true
	l.retention.swept = false
	l.forgetMinorDamage(j.Path())
}

var _ core.Job = (*stateJob)(nil)
