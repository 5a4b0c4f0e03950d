package arena

import (
	"testing"
	"time"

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
	a.Untimed()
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

func TestShrinkWorksInSlices(t *testing.T) {
	const blocks = 100
	l, err := NewLocal(blocks * blockBytes)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var slow time.Time
	l.space.clock = func() time.Time {
		slow = slow.Add(shrinkSlice)
		return slow
	}
	var slabs [blocks]*core.Slab
	for i := range slabs {
		slabs[i] = l.Get(blockBytes)
	}
	for _, slab := range slabs {
		slab.Release()
	}
	l.Shrink(shrinkPeriodNanos)
	want := int64(blocks * blockBytes)
	for now, more := int64(2*shrinkPeriodNanos), true; more; now += ShrinkPauseNanos {
		l.Shrink(now)
		more = l.Shrink(now) // too early for another slice
		if want -= blockBytes; l.Gauges().ResidentBytes != want {
			t.Fatalf("%d bytes are resident after a slice, want %d", l.Gauges().ResidentBytes, want)
		}
	}
	if want > (blocks*blockBytes - shrinkStepBytes) {
		t.Errorf("%d bytes are still resident, want at least one complete step", want)
	}
}
