package arena

import (
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// A large arena wastes little of any size, loses no block to prefaulting, and gives all back.
func TestLargeArenaWastesLittleMemory(t *testing.T) {
	a, err := New(largeArenaBlocks * blockBytes)
	if err != nil {
		t.Fatal(err)
	}
	var slabs []*core.Slab
	for n := core.DirectWriteBytesMin; n <= blockBytes/4; n += 3001 {
		slab := a.Get(n)
		if len(slab.Bytes) < n || len(slab.Bytes) > n*13/10 || slab.Scarce() {
			t.Fatalf("%d bytes get %d, scarce %v", n, len(slab.Bytes), slab.Scarce())
		}
		slab.Bytes[0], slab.Bytes[len(slab.Bytes)-1] = byte(len(slabs)), byte(len(slabs))
		slabs = append(slabs, slab)
	}
	if ahead := len(a.space.freeResident); ahead < 3 || ahead > 5 {
		t.Errorf("%d blocks are prefaulted, want about an eighth: %+v", ahead, a.Gauges())
	}
	for i, slab := range slabs {
		if slab.Bytes[0] != byte(i) || slab.Bytes[len(slab.Bytes)-1] != byte(i) {
			t.Fatalf("slab %d was written by somebody else", i)
		}
		slab.Release()
	}
	slabs = nil
	for slab := a.Get(blockBytes); slab != nil; slab = a.Get(blockBytes) {
		slabs = append(slabs, slab)
	}
	if len(slabs) != largeArenaBlocks || !a.Scarce() {
		t.Errorf("%d blocks were given out, scarce %v", len(slabs), a.Scarce())
	}
	for _, slab := range slabs {
		slab.Release()
	}
	if a.Scarce() {
		t.Error("the arena is scarce until its owner looks")
	}
	if a.Trim(1 << 40); a.Gauges().ResidentBytes != 0 {
		t.Errorf("after a trim: %+v", a.Gauges())
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestArenaPrefaultsOnceItStartsToGrow(t *testing.T) {
	a, err := New(largeArenaBlocks * blockBytes)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	for used, want := range []int{0, 1, 1, 2, 2, 2} {
		defer a.Get(blockBytes).Release()
		if got := len(a.space.freeResident); got != want {
			t.Errorf("with %d blocks in use, %d are prefaulted, want %d", used+1, got, want)
		}
	}
}
