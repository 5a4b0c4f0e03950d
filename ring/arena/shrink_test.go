package arena

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// Memory stays while bursts follow each other, and goes back beside a trickle.
func TestShrinkFollowsUse(t *testing.T) {
	const burst = 100
	a, err := New(burst * blockBytes)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	use := func(blocks int) {
		slabs := make([]*core.Slab, blocks)
		for i := range slabs {
			slabs[i] = a.Get(blockBytes)
		}
		for _, slab := range slabs {
			slab.Release()
		}
	}
	for second := range int64(120) {
		if use(1); second <= 60 && second%15 == 0 {
			use(burst)
		}
		a.Shrink(second * 1e9)
		if g := a.Gauges(); second <= 75 && g.ResidentBytes != burst*blockBytes {
			t.Fatalf("between bursts, at %d s: %+v", second, g)
		}
	}
	if g := a.Gauges(); g.ResidentBytes != shrinkSpareBytes+blockBytes {
		t.Errorf("a minute after the last burst: %+v", g)
	}
}
