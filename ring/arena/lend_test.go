package arena

import "testing"

func TestAnArenaLendsMemoryAsItBecomesFree(t *testing.T) {
	s, lent := divided(t, 1, 16*blockBytes)[0], int64(0)
	s.Lend(func() int64 { return lent })
	slabs := fill(s, blockBytes)

	lent = 8 * blockBytes
	s.Shrink(1)
	releaseAll(slabs[7:])
	if s.Excess() == 0 || !s.Scarce() {
		t.Error("a share that holds 7 of the 8 blocks left is not asked to release any")
	}
	s.Shrink(2)
	slabs = append(slabs[:7], fill(s, blockBytes)...)
	if resident := s.arena.Gauges().ResidentBytes; len(slabs) != 8 || resident != 8*blockBytes {
		t.Errorf("%d slabs fit and %d bytes are resident, want half of the arena", len(slabs), resident)
	}

	lent = 0
	s.Shrink(3)
	if more := fill(s, blockBytes); len(more) != 8 {
		t.Errorf("%d blocks came back, want 8", len(more))
	}
}

func TestSharesGiveUpTheirGuaranteedMemoryEqually(t *testing.T) {
	shares := divided(t, 2, 32*blockBytes)
	shares[0].Lend(func() int64 { return 48 * blockBytes })
	shares[0].Shrink(1)
	for i, s := range shares {
		if slabs := fill(s, blockBytes); len(slabs) != 8 {
			t.Errorf("share %d got %d of the 16 blocks that are left, want half", i, len(slabs))
		}
	}
}
