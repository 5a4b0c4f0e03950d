package reactor

import "time"

// spinLong is the longest spin: twice a parked thread's wakeup latency.
const spinLong = 200 * time.Microsecond

// spinMax returns the spin limit for a host. A shard spins only if every pinned thread has its own
// CPU and one is left for other work, such as the kernel workers that perform its writes.
func spinMax(cpus, pinned int) time.Duration {
	if cpus > pinned {
		return spinLong
	}
	return 0
}
