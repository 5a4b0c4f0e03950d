package reactor

import "time"

// spinLong is the longest spin: twice what a parked thread takes to come back.
const spinLong = 200 * time.Microsecond

// spinMax is the bound of a spin on a machine: a shard may spin only when every pinned thread has a
// processor and one is left for the rest, such as the kernel's workers that do its writes.
func spinMax(cpus, pinned int) time.Duration {
	if cpus > pinned {
		return spinLong
	}
	return 0
}
