package segment

import (
	"context"
	"log/slog"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/format"
)

// stateJob writes a log's derived state to a .state file. The snapshot is taken at the end of a
// chunk, waits until that chunk is durable in the segment, and is then written by a worker. A log
// has at most one such job at a time.
//
// A log needs one for every Options.StateBytes, so jobs and their buffers are pooled.
type stateJob struct {
	format.StateWrite
	states  *stateJobs
	log     *Log
	segment *segment // the segment that contains the state's point

	offloadLimit core.Offset // Log.offloadLimit in the state

	encodeOwner func([]byte) []byte // if not nil, the worker calls it to fill State.Owner
}

// StateFreezer is a LogOwner that can leave the encoding of a large state to a worker.
type StateFreezer interface {
	// FreezeState returns a function that appends what Snapshot would append now, and that any thread
	// may call. It returns nil if the state is small.
	FreezeState() func(b []byte) []byte
}

// stateJobs is the pool of state jobs.
type stateJobs struct {
	*environment
	jobs *jobQueue
	logs *logLists
	pool freeList[stateJob]
}

const (
	// stateJobsPooledMax limits the pool of reusable jobs. Evenly loaded partitions write their
	// states at about the same time.
	stateJobsPooledMax = 256
	// stateJobPooledBytesMax limits the memory of a pooled job: the file, a copy for verification,
	// and the owner's state. The state of a few producers takes less than 10 KB.
	stateJobPooledBytesMax = 32 << 10
)

// newJob returns a job for a log.
func (s *stateJobs) newJob(l *Log) *stateJob {
	j := s.pool.get()
	j.states, j.log = s, l
	return j
}

// free returns an unused job to the pool.
func (s *stateJobs) free(j *stateJob) {
	if len(s.pool) >= stateJobsPooledMax ||
		cap(j.Buf)+cap(j.State.Owner)+cap(j.State.Epochs.Starts)*format.EpochStartBytes > stateJobPooledBytesMax {
		return
	}
	j.log, j.segment, j.encodeOwner = nil, nil, nil
	j.StateWrite = format.StateWrite{Buf: j.Buf[:0],
		State: format.State{Owner: j.State.Owner[:0],
			Epochs: format.EpochTable{Starts: j.State.Epochs.Starts[:0]}}}
	s.pool = append(s.pool, j)
}

// drop discards a snapshot that was not submitted to a worker.
func (s *stateJobs) drop(c *chunk) {
	if c.snapshot != nil {
		s.free(c.snapshot)
		c.snapshot = nil
	}
}

// applied is called once the owner has applied the log up to the index of the pending snapshot. It
// takes that snapshot.
func (s *stateJobs) applied(l *Log) {
	j := l.applier.pendingSnapshot
	l.applier.pendingSnapshot = nil
	j.saveOwner()
	if j.segment != nil { // the chunk is already durable in the segment
		s.jobs.submit(j)
	}
}

// saveOwner takes the snapshot of the owner's state.
func (j *stateJob) saveOwner() {
	if freezer, ok := j.log.owner.(StateFreezer); ok {
		j.encodeOwner = freezer.FreezeState()
	}
	if j.encodeOwner == nil {
		j.State.Owner = j.log.owner.Snapshot(j.State.Owner[:0])
	}
	j.offloadLimit = j.log.offloadLimit()
}

// Run encodes a frozen state, and writes the file.
func (j *stateJob) Run() {
	if j.encodeOwner != nil {
		j.State.Owner, j.encodeOwner = j.encodeOwner(j.State.Owner[:0]), nil
	}
	j.StateWrite.Run()
}

// cancel discards a log's pending snapshot, unless a worker has it, and schedules another.
func (s *stateJobs) cancel(l *Log) {
	r := l.applier
	if c := l.chunkWithSnapshot(); c != nil {
		s.drop(c)
	} else if r != nil && r.pendingSnapshot != nil {
		s.free(r.pendingSnapshot)
	} else {
		return
	}
	if r != nil {
		r.pendingSnapshot = nil
	}
	l.states.busy, l.states.stopTaken = false, false
	l.states.bytes, l.states.retryAt = s.options.StateBytes, s.mono+writerRetryNanos
}

// Done handles the result on the shard's thread.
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
			level = slog.LevelDebug // already logged; a full disk retries every second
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
	j.segment.statePoint, j.segment.stateVerified = j.State.Index, true
	j.segment.stateOffloadLimit = j.offloadLimit
	l.retention.swept = false
	s.logs.visitSoon(l)
	l.clearHarmlessCorruption(j.Path())
}

var _ core.Job = (*stateJob)(nil)
