package coordinator

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestTheMemoryEstimateCoversAnID(t *testing.T) {
	live := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // objects in a sync.Pool survive the first collection
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	const ids = 20_000
	before, c := live(), &Coordinator{state: newState()}
	for key := range int64(ids) {
		c.applyName(key, fmt.Sprintf("billing-sink-0-%07d", key), fmt.Sprintf("producer-%d 192.0.2.1:4000", key), 0)
		id := c.byKey[key]
		c.setStatus(id, status{producer: core.Producer{ID: core.TransactionalProducer(0, key)}})
		id.use = c.byUse[usedOnceByKafka].PushBack(id)
	}
	used := live() - before
	t.Logf("an ID uses %d bytes of heap, and %d in a snapshot", used/ids, c.bytes/ids)
	if estimate := c.idMemory; used > estimate || used < estimate/2 {
		t.Errorf("the IDs use %d bytes, but the estimate is %d", used, estimate)
	}
}

func TestTheMemoryEstimateSurvivesASnapshotAndALoss(t *testing.T) {
	s, restored := newState(), newState()
	s.applyName(0, "renamed", "first client", 0)
	s.applyName(0, "renamed", "second", 0)
	s.applyName(1, "recreated", "first client", 0)
	s.applyName(2, "recreated", "second", 0) // the entry that forgot it is lost
	s.Restored(1)
	if err := restored.Restore(s.AppendState(nil)); err != nil {
		t.Fatal(err)
	}
	want := idMemoryBytes("renamed", "second") + idMemoryBytes("recreated", "second")
	if s.idMemory != want || restored.idMemory != want {
		t.Errorf("the estimate is %d, and %d after a restore, want %d", s.idMemory, restored.idMemory, want)
	}
}
