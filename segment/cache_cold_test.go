package segment

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

type coldSlabs struct {
	core.HeapSlabs
	cold bool
}

func (s *coldSlabs) Cold() bool { return s.cold }

func TestCacheGrowsOnlyIntoPrefaultedMemory(t *testing.T) {
	const batch = 60 << 10
	slabs := &coldSlabs{cold: true}
	r := newFixture(t, func(o *storeFixtureOptions) { o.store.CacheBytes, o.slabs = idleCacheBytes, slabs })
	o := r.serve(1)[0]
	fill := func(bytes int) int64 {
		for range bytes / batch {
			if err := o.tryAppend(1, batch, core.DurabilitySync); err != nil {
				t.Fatal(err)
			}
			r.settle()
		}
		return r.store.Stats().CacheBytes
	}
	if bytes := fill(newestKeptBytes + 8<<20); bytes < newestKeptBytes-1<<20 || bytes > newestKeptBytes+1<<20 {
		t.Errorf("the cache has %d bytes while memory is cold, want about %d", bytes, newestKeptBytes)
	}
	if slabs.cold = false; fill(4<<20) < newestKeptBytes+3<<20 {
		t.Error("the cache doesn't grow once memory is ready")
	}
}
