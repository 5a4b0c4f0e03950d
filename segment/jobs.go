package segment

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// jobQueue hands jobs to the workers, and keeps those that none had room for.
type jobQueue struct {
	*environment
	waiting []core.Job
	failed  []core.Job // to be done again
	retryAt int64      // monotonic
}

// submit hands a job to the workers, or keeps it for a later Tick. None may be
// forgotten: each has somebody waiting for its end. What asks for them bounds
// them: a log has one state and one deletion, a segment one save and one removal,
// look-ups are bounded by the requests behind them.
func (s *jobQueue) submit(j core.Job) {
	if len(s.waiting) == 0 && s.ports.Workers.Submit(j) {
		return
	}
	s.waiting = append(s.waiting, j)
}

// retry has a job that failed done again after a while. A stop does not wait for that.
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

// submitFirst puts a job before all that wait.
func (s *jobQueue) submitFirst(j core.Job) { s.waiting = slices.Insert(s.waiting, 0, j) }
