package segment

import "slices"

// jobQueue submits jobs to the workers, and queues them while the workers are busy.
type jobQueue struct {
	*environment
	waiting []fileJob // background jobs
	awaited []fileJob
	failed  []fileJob // to be retried
	retryAt int64     // monotonic
}

// submit passes a job to the workers, or queues it for a later Tick. Jobs are never dropped,
// because something waits for each. The queue is still bounded, because callers limit their jobs.
// Each log has at most one state file write and one deletion, each segment one save and one
// removal, and each request one lookup.
func (s *jobQueue) submit(j fileJob) {
	queue := &s.waiting
	if j.Awaited() {
		queue = &s.awaited
	}
	if len(*queue) > 0 || !s.ports.Workers.Submit(j) {
		*queue = append(*queue, j)
	}
}

// retry runs a failed job again after a delay. Shutdown does not wait for it.
func (s *jobQueue) retry(j fileJob) {
	if len(s.failed) == 0 {
		s.retryAt = s.mono + writerRetryNanos
	}
	s.failed = append(s.failed, j)
}

func (s *jobQueue) submitWaiting() {
	if len(s.failed) > 0 && s.mono >= s.retryAt {
		for _, j := range s.failed {
			if j, ok := j.(interface{ beginRetry() }); ok {
				j.beginRetry()
			}
			s.submit(j)
		}
		s.failed = nil
	}
	s.awaited = s.submitAll(s.awaited)
	s.waiting = s.submitAll(s.waiting)
}

// submitAll submits jobs in order until the workers reject one, and returns the remaining jobs.
func (s *jobQueue) submitAll(jobs []fileJob) []fileJob {
	n := 0
	for n < len(jobs) && s.ports.Workers.Submit(jobs[n]) {
		n++
	}
	return slices.Delete(jobs, 0, n)
}

// queued returns the number of jobs that the workers had no room for.
func (s *jobQueue) queued() int { return len(s.awaited) + len(s.waiting) }

// funcJob is a background job that is too rare to need a type of its own.
type funcJob struct {
	run  func() error // called on a worker
	done func(error)  // called on the shard, with the result of run
	err  error
}

// Run calls run.
func (j *funcJob) Run() { j.err = j.run() }

// Done calls done.
func (j *funcJob) Done() { j.done(j.err) }
