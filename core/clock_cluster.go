package core

import (
	"sync/atomic"
	"time"
)

// ClusterClock is the clock of a cluster node's shards. It returns the machine's wall clock while
// that is close to the time that the nodes agree on, and the agreed time otherwise. One wrong clock
// therefore cannot expire messages, release them early or reject their timestamps.
//
// The agreed time advances with the monotonic clock, so a step of the wall clock is caught at the
// next reading. Any thread may use a ClusterClock.
type ClusterClock struct {
	Machine Clock
	SkewMax time.Duration

	base atomic.Int64 // the agreed time when the monotonic clock was 0; 0 if there is none yet
	// Disputed is how far the machine's clock is from the farthest peer's, in nanoseconds, while the
	// nodes have no agreed time. It is 0 if they have one, or if the difference is within SkewMax.
	Disputed atomic.Int64
	// Confirmed is set once the agreed time rests on other nodes' clocks, and not only on the machine's.
	Confirmed atomic.Bool
}

// Agree sets the agreed time, as of the moment when the monotonic clock was 0.
func (c *ClusterClock) Agree(base int64) { c.base.Store(base) }

// Agreed returns the time that Agree has set, or 0 if there is none yet.
func (c *ClusterClock) Agreed() int64 { return c.base.Load() }

// Now returns the machine's wall clock, or the agreed time if the machine's is wrong.
func (c *ClusterClock) Now() int64 {
	wall := c.Machine.Now()
	return wall - c.correction(wall)
}

// Correction returns how far the machine's clock is ahead of the agreed time, in nanoseconds. It
// returns 0 while the difference is within SkewMax.
func (c *ClusterClock) Correction() int64 { return c.correction(c.Machine.Now()) }

// Skew returns how far the machine's clock is from the agreed time, or from the peers' clocks if
// there is no agreed time. It returns 0 while the difference is within SkewMax.
func (c *ClusterClock) Skew() int64 {
	ahead := c.Correction()
	return max(ahead, -ahead, c.Disputed.Load())
}

func (c *ClusterClock) correction(wall int64) int64 {
	base := c.base.Load()
	if base == 0 {
		return 0
	}
	ahead := wall - base - c.Machine.Monotonic()
	if time.Duration(ahead).Abs() <= c.SkewMax {
		return 0
	}
	return ahead
}

// Monotonic returns the machine's monotonic clock.
func (c *ClusterClock) Monotonic() int64 { return c.Machine.Monotonic() }

// Synced reports whether a time service keeps the wall clock right, and the other nodes agree.
func (c *ClusterClock) Synced() bool {
	machine, ok := c.Machine.(SyncedClock)
	return ok && machine.Synced() && c.Correction() == 0
}
