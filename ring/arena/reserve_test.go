package arena

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestStarvedSizesShareALimitedReserve(t *testing.T) {
	l, err := NewLocal(32 * blockBytes)
	if err != nil {
		t.Fatal(err)
	}
	l.KeepReserve()
	l.Limit(func() int64 { return 4 * blockBytes })
	exhaust := func(get func(int) *core.Slab, n int) (slabs []*core.Slab) {
		for slab := get(n); slab != nil; slab = get(n) {
			slabs = append(slabs, slab)
		}
		return slabs
	}
	small := exhaust(l.Get, core.SlabBytesMin)
	if l.GetReserved(core.SlabBytesMin) != nil {
		t.Error("the size that fills the arena got a reserve block too")
	}
	for _, perBlock := range []int{4, 1, 128, 4} {
		slabs := exhaust(l.GetReserved, blockBytes/perBlock)
		if len(slabs) != perBlock {
			t.Fatalf("got %d reserved slabs, want %d", len(slabs), perBlock)
		}
		slabs[0].Release()
		if l.Get(blockBytes/perBlock) != nil {
			t.Fatal("Get used a reserve block")
		}
		releaseAll(slabs[1:])
		if resident := l.Gauges().ResidentBytes; resident != 4*blockBytes {
			t.Errorf("%d bytes are resident after the reserve block was freed, want the limit", resident)
		}
	}
	var served []int
	for kib := 8; kib <= 2048; kib *= 2 {
		if slab := l.GetReserved(kib << 10); slab != nil {
			small, served = append(small, slab), append(served, kib)
		}
	}
	if want := []int{8, 16, 128, 256}; !slices.Equal(served, want) {
		t.Errorf("the four reserve blocks went to slabs of %v KiB, want %v", served, want)
	}
	releaseAll(small)
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}

// An arena of the minimum size has no reserve, and eight sizes can tie up all of its blocks.
func TestStarvedSizeTakesASlightlyLargerSlab(t *testing.T) {
	l, err := NewLocal(ordinaryBlocksMin * blockBytes)
	if err != nil {
		t.Fatal(err)
	}
	l.KeepReserve()
	slabs := []*core.Slab{l.Get(32 << 10)}
	for slab := l.Get(blockBytes); slab != nil; slab = l.Get(blockBytes) {
		slabs = append(slabs, slab)
	}
	if l.Get(8<<10) != nil || l.GetReserved(4<<10) != nil {
		t.Error("want no slab from Get, and none that is eight times too large")
	}
	slab := l.GetReserved(8 << 10)
	if slab == nil || len(slab.Bytes) != 32<<10 {
		t.Fatal("want a slab of 32 KiB")
	}
	releaseAll(append(slabs, slab))
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}
