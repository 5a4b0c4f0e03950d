package shardtest

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// SlowCPU makes every time slice end at its first check, until the node restarts.
func (n *Node) SlowCPU() {
	for _, m := range n.Machines {
		m.Ports.Clock = &slowClock{Clock: m.Ports.Clock}
	}
}

// slowClock advances by a whole slice whenever its monotonic time is read.
type slowClock struct {
	core.Clock
	ahead int64
}

func (c *slowClock) Now() int64 { return c.Clock.Now() + c.ahead }

func (c *slowClock) Monotonic() int64 {
	c.ahead += int64(port.ForegroundSlice)
	return c.Clock.Monotonic() + c.ahead
}
