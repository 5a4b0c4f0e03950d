package ring

import (
	"runtime"
	"time"
)

// yieldEvery is less than the 10 ms after which the Go runtime preempts a goroutine.
const yieldEvery = int64(8 * time.Millisecond)

// Yielder lets the Go scheduler see a loop that waits in system calls only. Such a one is preempted
// otherwise, also in the middle of a request, and each time the runtime's monitor goes back to
// waking ten thousand times a second.
type Yielder struct{ at int64 }

// Idle is called with a monotonic time when the loop has nothing to do.
func (y *Yielder) Idle(now int64) {
	if since := now - y.at; since >= yieldEvery {
		if y.at = now; since < 2*yieldEvery { // a longer sleep has been seen
			runtime.Gosched()
		}
	}
}
