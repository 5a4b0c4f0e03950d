package load

import "time"

// Clock returns the monotonic time in nanoseconds since the clock was created.
type Clock func() int64

// NewClock starts a clock.
func NewClock() Clock {
	start := time.Now()
	return func() int64 { return int64(time.Since(start)) }
}
