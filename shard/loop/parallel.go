package loop

import (
	"sync"
	"sync/atomic"
)

// parallelismMax is how many logs a shard reads, or files it fsyncs, concurrently at startup. Reads
// that wait for the disk leave the CPUs to others, and concurrent fsyncs share file system journal
// commits and disk flushes.
const parallelismMax = 16

// ParallelFor calls do with 0 to n-1, parallelismMax at a time, and returns when all have returned.
func ParallelFor(n int, do func(i int)) {
	var next atomic.Int64
	var running sync.WaitGroup
	for range min(parallelismMax, n) {
		running.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				do(i)
			}
		})
	}
	running.Wait()
}
