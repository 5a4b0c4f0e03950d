package ring

import (
	"runtime"
	"time"
)

// yieldEvery is less than the 10 ms after which the Go runtime preempts a goroutine.
const yieldEvery = int64(8 * time.Millisecond)

// Yielder yields to the Go scheduler from a loop that blocks only in system calls. Without it, the
// loop is preempted, even in the middle of a request, and each preemption makes sysmon go back to
// waking 10,000 times per second.
type Yielder struct{ at int64 }

// Idle is called with a monotonic time when the loop has nothing to do.
func (y *Yielder) Idle(now int64) {
	if since := now - y.at; since >= yieldEvery {
		if y.at = now; since < 2*yieldEvery { // after a longer sleep, the scheduler has already run
			runtime.Gosched()
		}
	}
}
