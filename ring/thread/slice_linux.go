package thread

import "golang.org/x/sys/unix"

// sliceNanos is the shortest scheduler slice that Linux allows.
const sliceNanos = 100_000

// requestShortSlices shortens the calling thread's scheduler slice. Since Linux 6.12, such a thread
// preempts those with longer slices when it wakes up. Its share of the CPU stays the same, so this
// needs no privilege. Older kernels ignore the request, and a policy that the operator chose is kept.
func requestShortSlices() {
	if attr, err := unix.SchedGetAttr(0, 0); err == nil && attr.Policy == unix.SCHED_NORMAL {
		attr.Runtime = sliceNanos
		_ = unix.SchedSetAttr(0, attr, 0) // a failure only costs latency
	}
}
