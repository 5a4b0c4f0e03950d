package arena

import (
	"sync"
	"testing"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
)

// fill allocates slabs of one size until the share refuses.
func fill(s *Share, n int) (slabs []*core.Slab) {
	for slab := s.Get(n); slab != nil; slab = s.Get(n) {
		slabs = append(slabs, slab)
	}
	return slabs
}

func releaseAll(slabs []*core.Slab) {
	for _, slab := range slabs {
		slab.Release()
	}
}

// divided returns the shares of an arena that guarantees each of them half of an equal part.
func divided(t *testing.T, count int, each int64) []*Share {
	a := newArena(t, int64(count)*each)
	t.Cleanup(func() { _ = a.space.teardown(unreserve) })
	return a.Divide(count, each/2, 1)
}

func TestSlabHeaderFillsACacheLine(t *testing.T) {
	if size := unsafe.Sizeof(core.Slab{}); unsafe.Sizeof(uintptr(0)) == 8 && size != 64 {
		t.Errorf("a slab header has %d bytes, want 64", size)
	}
}

func TestSharesUseTheSameHugePage(t *testing.T) {
	shares := divided(t, 16, 4*blockBytes)
	for _, s := range shares {
		if slab := s.Get(300); slab.Origin != 1 {
			t.Fatalf("the slab's origin is %d, want 1", slab.Origin)
		}
	}
	if resident := shares[0].arena.Gauges().ResidentBytes; resident != blockBytes {
		t.Errorf("%d bytes are resident, want one block", resident)
	}
}

func TestStalledSharesLeaveOthersTheirGuarantee(t *testing.T) {
	const count, each, slab = 16, 8 << 20, 1 << 20
	shares := divided(t, count, each)
	first := fill(shares[0], slab)
	if want := (count*each/2 + each/2) / slab; len(first) != want || !shares[0].Scarce() {
		t.Fatalf("the first share got %d slabs, want its guarantee and the pool: %d", len(first), want)
	}
	for i, s := range shares[1:] {
		if s.Scarce() || s.Excess() != 0 {
			t.Errorf("share %d is empty, but reports that it is low on memory", i+1)
		}
		if got := len(fill(s, slab)); got != each/2/slab {
			t.Errorf("share %d got %d slabs, want %d", i+1, got, each/2/slab)
		}
	}
	releaseAll(first)
	if shares[0].Scarce() || shares[1].Get(slab) == nil {
		t.Error("the pool is still unavailable after its slabs were released")
	}
}

// A stalled share has one slab in each of many blocks, and then asks for slabs of another size.
func TestScatteredSlabsLeaveBlocksForOthers(t *testing.T) {
	shares := divided(t, 4, 16*blockBytes)
	stalled, others := shares[0], shares[1:]
	var cached []*core.Slab
	for range 48 {
		stalled.Get(blockBytes / 4)
		for _, s := range others {
			cached = append(cached, s.Get(blockBytes/4))
		}
	}
	releaseAll(cached)
	fill(stalled, blockBytes)
	for i, s := range others {
		if s.Get(core.SlabBytesMin<<i) == nil {
			t.Errorf("share %d got no slab", i+1)
		}
		if s.Excess() == 0 {
			t.Errorf("share %d has no excess, although few blocks are free", i+1)
		}
	}
}

// Shares keep every slab, as a cache does, and release their oldest ones only if they have an excess.
func TestSharesThatReleaseTheirExcessAreNeverRejected(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		count := rapid.SampledFrom([]int{1, 2, 5, 16}).Draw(t, "shares")
		a, err := New(256 << 20)
		if err != nil {
			t.Fatal(err)
		}
		a.space.prefaulter.stop() // the test touches no memory
		a.space.prefaulter = nil
		shares, cached := a.Divide(count, 128<<20/int64(count), 1), make([][]*core.Slab, count)
		for range 20 {
			busy := rapid.SliceOfN(rapid.IntRange(0, count-1), 1, count).Draw(t, "busy")
			size := rapid.IntRange(64<<10, 3<<20).Draw(t, "size")
			for n := range 300 {
				i := busy[n%len(busy)]
				slab := shares[i].Get(size)
				if slab == nil {
					t.Fatalf("share %d holds %d bytes, and was refused %d", i, shares[i].held.Load(), size)
				}
				cached[i] = append(cached[i], slab)
				for j, s := range shares {
					for excess := s.Excess(); excess > 0; cached[j] = cached[j][1:] {
						excess -= int64(len(cached[j][0].Bytes))
						cached[j][0].Release()
					}
				}
			}
		}
		for _, slabs := range cached {
			releaseAll(slabs)
		}
		if borrowed := shares[0].borrowed.Load(); borrowed != 0 || a.Close() != nil {
			t.Fatalf("%d bytes are still borrowed, or the arena cannot be closed", borrowed)
		}
	})
}

func TestManyThreadsReleaseIntoOneArena(t *testing.T) {
	shares := divided(t, 4, 2*blockBytes)
	var threads sync.WaitGroup
	queues := make([]chan *core.Slab, len(shares))
	for i := range queues {
		queues[i] = make(chan *core.Slab, 64)
		threads.Go(func() {
			for slab := range queues[i] {
				if slab.Bytes[0] != byte(i) {
					t.Errorf("thread %d got a slab that thread %d also has", i, slab.Bytes[0])
				}
				_ = slab.Scarce()
				slab.Release()
			}
		})
	}
	for n := range 20_000 {
		i := n % len(shares)
		if slab := shares[i].Get(core.SlabBytesMin << (n % 3 * 3)); slab != nil {
			slab.Bytes[0] = byte(i)
			queues[i] <- slab
		}
	}
	for _, queue := range queues {
		close(queue)
	}
	threads.Wait()
	a := shares[0].arena
	if a.Trim(0); a.Gauges().InUseBytes != 0 || a.space.usedBlocks != 0 || shares[0].borrowed.Load() != 0 {
		t.Errorf("%d bytes in %d blocks are in use, and %d are borrowed, want none",
			a.Gauges().InUseBytes, a.space.usedBlocks, shares[0].borrowed.Load())
	}
}

func TestShareAllocatesNothing(t *testing.T) {
	s := divided(t, 2, 4*blockBytes)[0]
	if n := testing.AllocsPerRun(100, func() {
		s.Get(300).Release()
		s.Discard(s.Get(1 << 20))
		s.Excess()
	}); n != 0 {
		t.Errorf("%v allocations, want none", n)
	}
}

// Appends wait when a share is scarce. That slows the producers down before a batch is rejected.
func TestSharesThatGrowTogetherAreScarceBeforeOneIsRejected(t *testing.T) {
	const each, slab = 16 << 20, 256 << 10
	for _, count := range []int{2, 4, 8, 15} {
		shares := divided(t, count, each)
		afterScarce := 0
		for n := 0; shares[n%count].Get(slab) != nil; n++ {
			if shares[n%count].Scarce() {
				afterScarce += slab
			}
		}
		if want := count * each / 10; afterScarce < want {
			t.Errorf("%d shares got %d bytes after they became scarce, want at least %d",
				count, afterScarce, want)
		}
	}
}
