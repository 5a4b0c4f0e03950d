package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// openTogether opens logs with one call.
func (r *fixture) openTogether(ids ...core.PartitionID) []LogRequest {
	list := make([]LogRequest, len(ids))
	for i, id := range ids {
		r.owners[id] = &storeFixtureOwner{fixture: r, id: id}
		list[i] = LogRequest{Identity: fixtureIdentity(id), Options: r.options.log, Owner: r.owners[id]}
	}
	r.store.OpenLogs(list)
	for i, id := range ids {
		r.owners[id].log = list[i].Log
	}
	return list
}

// backwards is an Options.Parallel that runs the tasks in reverse, to show that order is
// irrelevant.
func backwards(n int, do func(i int)) {
	for i := range n {
		do(n - 1 - i)
	}
}

// orders are the Options.Parallel implementations under test; nil selects the store's default.
var orders = map[string]func(n int, do func(i int)){"in order": nil, "backwards": backwards}

// togetherFixture returns a fixture whose logs have unsynced segments.
func togetherFixture(t *testing.T, order string, ids ...core.PartitionID) *fixture {
	r := newFixture(t, func(o *storeFixtureOptions) {
		o.store.Parallel = orders[order]
		o.log = LogOptions{Durability: core.DurabilityBatch, FlushNanos: 1e18, FlushBytes: 1 << 40}
	})
	for i, o := range r.serve(ids...) {
		r.store.writers.unsynced = 0
		o.append(1, 100<<10) // creates the segment
		r.settle()
		for range 1 + i {
			o.append(1, 100<<10)
		}
		r.settle()
		if o.log.DurableOffset() == o.log.EndOffset() {
			t.Fatal("the log is synced as it is written")
		}
	}
	return r
}

// Logs opened in one call have the same contents and durability as logs opened one by one:
// everything they report as durable survives the loss of all unsynced data.
func TestLogsOpenedTogetherAreSynced(t *testing.T) {
	ids := []core.PartitionID{16, 17, 18, 19, 20}
	for order := range orders {
		r := togetherFixture(t, order, ids...)
		before := r.owners
		r.kill(1)
		r.openTogether(ids...)
		for _, id := range ids {
			if got, want := r.owners[id], before[id]; got.log.DurableOffset() != want.log.EndOffset() ||
				got.sum != want.sum {
				t.Fatalf("partition %d: durable %d of %d", id, got.log.DurableOffset(),
					want.log.EndOffset())
			}
		}
		r.crash(1, dropAll)
		r.openTogether(ids...)
		for _, id := range ids {
			if o := r.owners[id]; o.log.EndOffset() < before[id].log.EndOffset() ||
				len(o.log.CorruptRanges()) > 0 {
				t.Errorf("%s: partition %d ends at %d after a power cut, %d was called durable; damaged: %+v",
					order, id, o.log.EndOffset(), before[id].log.EndOffset(), o.log.CorruptRanges())
			}
		}
	}
}

// When logs are opened in one call, a failed fsync affects only its own partition, and a transient
// error affects none.
func TestFailedSyncOfALogOpenedTogether(t *testing.T) {
	ids := []core.PartitionID{16, 17, 18}
	for order := range orders {
		for _, count := range []int{1, -1} {
			r := togetherFixture(t, order, ids...)
			end := r.owners[17].log.EndOffset()
			r.kill(1)
			fault := r.fs.Inject(&mem.Fault{Kind: core.DiskSync,
				Path: fixtureIdentity(17).dir() + "/*.log", Count: count})
			list := r.openTogether(ids...)
			if fault.Hits() == 0 {
				t.Fatal("nothing was synced")
			}
			for i, q := range list {
				if wrong := q.Err != nil; wrong != (count < 0 && ids[i] == 17) {
					t.Errorf("%s, %d errors: partition %d: %v", order, count, ids[i], q.Err)
				}
			}
			if count > 0 && r.owners[17].log.EndOffset() != end {
				t.Errorf("the log ends at %d, want %d", r.owners[17].log.EndOffset(), end)
			}
			if count < 0 && len(r.store.failedToOpen) != 1 {
				t.Errorf("%d logs are refused", len(r.store.failedToOpen))
			}
		}
	}
}
