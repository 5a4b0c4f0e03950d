package segment

import (
	"runtime"
	"slices"
	"testing"
	"weak"

	"github.com/pulsemq/pulsemq/core"
)

func TestDroppedLogsAreFreedBeforeTheJournalIsRecycled(t *testing.T) {
	r := newFixture(t, nil)
	r.serve()
	var logs []weak.Pointer[Log]
	for id := core.PartitionID(16); id < 116; id++ {
		o, done := r.create(id), false
		for range 3 { // so that some logs are in two journal files
			o.append(1, 1000)
			r.settle()
		}
		logs = append(logs, weak.Make(o.log))
		r.store.DropLog(o.log, func() { done = true })
		r.until("the deletion", func() bool { return done })
		delete(r.owners, id)
	}
	for len(r.store.logs.active) > 0 {
		r.tick(1e8)
	}
	runtime.GC()
	// The spare capacity of reused slices can still refer to a few.
	if kept := slices.DeleteFunc(logs, func(l weak.Pointer[Log]) bool { return l.Value() == nil }); len(kept) > 5 {
		t.Errorf("%d of 100 dropped logs are still in memory", len(kept))
	}
	runtime.KeepAlive(r)
}
