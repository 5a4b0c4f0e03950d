package loop

import (
	"sync/atomic"
	"testing"
)

// Each index is visited once, at most parallelismMax at a time, and all have finished on return.
func TestParallelRunVisitsEachIndexOnce(t *testing.T) {
	for _, n := range []int{0, 1, parallelismMax - 1, parallelismMax, 5*parallelismMax + 3} {
		calls := make([]atomic.Int32, n)
		var running, most atomic.Int32
		ParallelFor(n, func(i int) {
			now := running.Add(1)
			for was := most.Load(); now > was && !most.CompareAndSwap(was, now); was = most.Load() {
			}
			calls[i].Add(1)
			running.Add(-1)
		})
		for i := range calls {
			if c := calls[i].Load(); c != 1 {
				t.Errorf("%d of %d was called %d times", i, n, c)
			}
		}
		if most.Load() > parallelismMax {
			t.Errorf("%d at a time", most.Load())
		}
	}
}
