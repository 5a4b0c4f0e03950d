package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// A topic with 10,000 partitions is deleted while the workers are busy. Each directory is removed,
// and the removal reported, once a worker is free.
func TestJobsWaitForWorkers(t *testing.T) {
	r := newFixture(t, nil)
	r.serve()
	const logs = 10_000
	done := 0
	r.workers.full = true
	for id := range core.PartitionID(logs) {
		l := r.store.CreateLog(fixtureIdentity(id+1), r.options.log, &storeFixtureOwner{fixture: r, id: id + 1})
		r.store.DropLog(l, func() { done++ })
	}
	r.workers.full = false
	for range 20 {
		r.tick(1e6)
	}
	if done != logs {
		t.Fatalf("%d of %d deletions were done", done, logs)
	}
}
