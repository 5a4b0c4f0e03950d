package memory

import (
	"runtime"
	"sync"
	"time"
)

// cleanupBytesMin excludes tiny buffers, for which the runtime may never run a cleanup.
const cleanupBytesMin = 65

// Collected is a budget for buffers that have no single owner to release them. A buffer counts until it has been
// garbage collected. It is safe for concurrent use.
type Collected struct {
	*Shared

	turn      sync.Mutex // allows one allocation at a time, so two cannot use the same room
	collected time.Time
}

// Collected returns an empty budget for a use whose buffers are garbage collected.
func (p *Pool) Collected(use Use) *Collected { return &Collected{Shared: p.Shared(use)} }

// Allocate calls allocate with the free memory until it reports that this was enough, or the timeout has passed.
// Between attempts it runs the garbage collector. The function passes its buffer to Track.
func (c *Collected) Allocate(timeout time.Duration, allocate func(room int) (enough bool)) {
	deadline := time.Now().Add(timeout)
	for !c.attempt(allocate) && time.Now().Before(deadline) {
		time.Sleep(retryInterval)
	}
}

func (c *Collected) attempt(allocate func(room int) bool) bool {
	c.turn.Lock()
	defer c.turn.Unlock()
	if allocate(c.room()) {
		return true
	}
	if time.Since(c.collected) >= retryInterval {
		runtime.GC()
		c.collected = time.Now()
	}
	return false
}

// Track counts a buffer, and some extra bytes that live as long as it does.
func (c *Collected) Track(buffer []byte, extra int) {
	if cap(buffer) >= cleanupBytesMin {
		claim := c.Claim("", nil)
		claim.Charge(cap(buffer) + extra)
		runtime.AddCleanup(&buffer[:1][0], (*Claim).Release, &claim)
	}
}
