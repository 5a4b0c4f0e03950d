package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestWritesThatAcksWaitForHaveTheirOwnLanes(t *testing.T) {
	r := newFixture(t, nil)
	o := r.serve(1)[0]
	// writes appends batches, and returns how many writes each lane got.
	writes := func(count, bytes int) (lanes [core.DiskLanes]int) {
		for range count {
			if err := o.tryAppend(1, bytes, core.DurabilitySync); err != nil {
				t.Fatal(err)
			}
			for range 20 {
				r.store.Flush(r.clock.mono)
				for ops := make([]*core.DiskOp, 1); r.driver.Reap(ops) > 0; r.store.Complete(ops[0]) {
					if ops[0].Kind == core.DiskWrite {
						lanes[ops[0].Lane]++
					}
				}
			}
			r.settle()
		}
		return lanes
	}
	if got := writes(80, 16<<10); got[core.LaneJournal] < 80 || got[core.LaneOther] == 0 || got[core.LaneDirect] != 0 {
		t.Errorf("small batches and their writeback use the lanes %v", got)
	}
	if got := writes(4, 250<<10); got[core.LaneDirect] == 0 {
		t.Errorf("large batches use the lanes %v", got)
	}
}
