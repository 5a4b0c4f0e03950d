package port

import "testing"

func TestSmallHeapSlabIsReusedOnlyAfterItsRelease(t *testing.T) {
	var slabs heapSlabs
	if n := testing.AllocsPerRun(100, func() { slabs.Get(spareSlabBytes).Release() }); n > 0 {
		t.Errorf("a small slab takes %v allocations, want none", n)
	}
	if large := slabs.Get(spareSlabBytes + 1); len(large.Bytes) <= spareSlabBytes {
		t.Errorf("a slab has %d bytes, want more than %d", len(large.Bytes), spareSlabBytes)
	}
	if first, second := slabs.Get(1), slabs.Get(1); first == second {
		t.Error("a slab was issued again while it was in use")
	}
}
