package segment

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// slowFinalizing is a worker pool in which all other jobs overtake those that finalize a segment.
type slowFinalizing struct {
	core.Workers
	held []core.Job
}

func (w *slowFinalizing) Submit(job core.Job) bool {
	if _, slow := job.(*finalizeJob); !slow {
		return w.Workers.Submit(job)
	}
	w.held = append(w.held, job)
	return true
}

// A job that ran after the truncation would save an index with the truncated entries.
func TestTruncationWaitsUntilSegmentsAreFinalized(t *testing.T) {
	r := newReplica(t, tinySegments)
	workers := &slowFinalizing{Workers: &r.workers}
	r.store.ports.Workers = workers
	r.lead(1)
	r.write(20, 9<<10)
	r.store.logs.requestFlush(r.log, r.log.index)
	if r.settle(); len(workers.held) == 0 {
		t.Fatal("no segment has ended")
	}
	if r.store.Truncate(r.log, 3) {
		t.Fatal("the log was truncated while a segment was being finalized")
	}
	r.workers.jobs = slices.Concat(r.workers.jobs, workers.held)
	if r.settle(); !r.store.Truncate(r.log, 3) {
		t.Fatal("the log was not truncated after its segments were finalized")
	}
}
