package segment

import "testing"

// A store with unsynced data needs timely Tick calls; an idle store does not.
func TestStoreIsQuietWhenNothingIsAtRisk(t *testing.T) {
	r, owners := batchFixture(t, 16)
	owners[0].append(1, 100)
	r.settle()
	if owners[0].log.UnsyncedBytes() == 0 {
		t.Fatal("a batch topic is synced at once")
	}
	r.tick(0)
	if r.store.Quiet() {
		t.Error("quiet, and flush.ms runs")
	}
	r.store.logs.requestSyncAll(owners[0].log)
	r.settle()
	for range 4 {
		r.tick(1e9)
	}
	if owners[0].log.UnsyncedBytes() != 0 || !r.store.Quiet() {
		t.Errorf("%d bytes are at risk, quiet: %v", owners[0].log.UnsyncedBytes(), r.store.Quiet())
	}
}
