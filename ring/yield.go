package ring

import (
	"time"
	_ "unsafe" // for go:linkname
)

const (
	// TimeSlice is less than the 10 ms after which the Go runtime preempts a goroutine, or takes the P
	// of one that is in a system call.
	TimeSlice = int64(9500 * time.Microsecond)

	// sleepMin is how much of its time slice a loop needs before it waits for an event.
	sleepMin = int64(5500 * time.Microsecond)

	// A loop that has not yielded for quietMin is woken only by its ticks.
	quietMin = int64(50 * time.Millisecond)
)

// goyield is like runtime.Gosched, but the goroutine stays on its P, and no idle thread is woken to
// look for it. A goroutine that is locked to its thread still needs one other thread to resume it.
// The runtime keeps goyield available to other packages: go.dev/issue/67401.
//
//go:linkname goyield runtime.goyield
func goyield()

// Yielder keeps a loop that blocks only in system calls within its time slice. Otherwise, the loop
// is preempted, even in the middle of a request. And each time sysmon takes a sleeping loop's P, it
// wakes up about 60 times in the next few milliseconds (ADR 8).
type Yielder struct{ at int64 }

// Idle is called with a monotonic time when the loop has nothing to do. It starts a new time slice
// if a sleep of the given length would outlast the current one, and returns the time that is left.
func (y *Yielder) Idle(now, sleep int64) (left int64) {
	if now+sleep-y.at >= TimeSlice || now < y.at {
		y.at = now
		goyield()
	}
	return y.at + TimeSlice - now
}

// BeforeWait is called before the loop waits for an event. It returns how long the loop may sleep in
// an ordinary system call. If no event has arrived by then, the loop must release its P.
func (y *Yielder) BeforeWait(now int64) time.Duration {
	if now-y.at >= quietMin {
		y.at = now - TimeSlice
		return 0
	}
	return time.Duration(y.Idle(now, sleepMin))
}
