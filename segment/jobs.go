package segment

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// jobQueue submits jobs to the workers, and queues them while the workers are busy.
type jobQueue struct {
	*environment
	waiting []core.Job
	failed  []core.Job // to be retried
	retryAt int64      // monotonic
}

// submit passes a job to the workers, or queues it for a later Tick. Jobs are never dropped,
// because something waits for each. The queue is still bounded, because callers limit their jobs.
// Each log has at most one state file write and one deletion, each segment one save and one
// removal, and each request one lookup.
func (s *jobQueue) submit(j core.Job) {
	if len(s.waiting) == 0 && s.ports.Workers.Submit(j) {
		return
	}
	s.waiting = append(s.waiting, j)
}

// retry runs a failed job again after a delay. Shutdown does not wait for it.
func (s *jobQueue) retry(j core.Job) {
	if len(s.failed) == 0 {
		s.retryAt = s.mono + writerRetryNanos
	}
	s.failed = append(s.failed, j)
}

func (s *jobQueue) submitWaiting() {
	if len(s.failed) > 0 && s.mono >= s.retryAt {
		s.waiting, s.failed = append(s.waiting, s.failed...), nil
	}
	n := 0
	for n < len(s.waiting) && s.ports.Workers.Submit(s.waiting[n]) {
		n++
	}
	if n > 0 {
		rest := copy(s.waiting, s.waiting[n:])
		clear(s.waiting[rest:])
		s.waiting = s.waiting[:rest]
	}
}

// submitFirst puts a job at the front of the queue.
func (s *jobQueue) submitFirst(j core.Job) { s.waiting = slices.Insert(s.waiting, 0, j) }
