package segment

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/arena"
)

// fragmentedReplica returns a replica whose arena has one small slab in every block that it may use, as the
// tails of thousands of quiet partitions leave it.
func fragmentedReplica(t *testing.T, limit int64) *fixtureReplica {
	slabs, err := arena.NewLocal(64 << 20)
	if err != nil {
		t.Fatal(err)
	}
	slabs.KeepReserve()
	slabs.Limit(func() int64 { return limit })
	r := newReplica(t, func(o *storeFixtureOptions) { o.slabs = slabs })
	r.promise(1) // the journal gets its buffer
	var all []*core.Slab
	for slab := slabs.Get(core.SlabBytesMin); slab != nil; slab = slabs.Get(core.SlabBytesMin) {
		all = append(all, slab)
	}
	for i, slab := range all {
		if i > 0 && arena.BlockOf(slab) == arena.BlockOf(all[i-1]) {
			slab.Release()
		} else {
			t.Cleanup(slab.Release)
		}
	}
	return r
}

func TestQuietPartitionsDoNotStarveLargerBatches(t *testing.T) {
	for state, limit := range map[string]int64{"full": 64 << 20, "limited": 16 << 20} {
		for _, size := range []int{16 << 10, 100 << 10, 1500 << 10} {
			t.Run(fmt.Sprint(state, "/", size), func(t *testing.T) {
				leader, follower := newReplica(t, func(*storeFixtureOptions) {}), fragmentedReplica(t, limit)
				leader.lead(1)
				for range 3 * core.SlabClassBytesMax / size { // the reserve has to be reused
					leader.write(1, size)
					leader.commitAll()
					follower.catchUp(leader)
					follower.commitAll()
				}
				if follower.sum != leader.sum {
					t.Error("the replicas differ")
				}
			})
		}
	}
}
