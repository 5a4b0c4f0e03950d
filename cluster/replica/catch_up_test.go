package replica

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

type noSlabs struct{}

func (noSlabs) Get(int) *core.Slab { return nil }

// The tail cache may hold every block of a shard's arena, for as long as nothing is appended.
func TestEntriesAreSentWithoutASlabToGatherIn(t *testing.T) {
	d, _ := withLearner()
	leader, log := d.replicators[0], d.logs[0][0]
	leader.ports.Slabs = noSlabs{}
	log.append(5)
	frame := testFrame(17, log.last, "record")
	leader.Closed(0, log.last, frame, nil)
	leader.Flush()
	for _, id := range log.reads {
		leader.Found(id, frame, core.HeapSlabs{}.Get(len(frame)))
	}
	log.reads = nil
	d.settle()
	if commit := leader.Replica(0).CommittedIndex(); commit != log.last.Index {
		t.Errorf("%d of %d entries are committed", commit, log.last.Index)
	}
}
