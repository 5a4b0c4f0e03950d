package main

import "github.com/pulsemq/pulsemq/core"

// setDate puts one node's clock far ahead or far behind, beyond every retention time, and may restart
// the node with it.
func (c *cluster) setDate(n *node) {
	c.faults.injected.jumps++
	n.date = pick[int64](c.world, 30, 30, 3650, -30, -30, -7300) * int64(core.Day)
	c.note("wrong date, by days", int64(n.id), n.date/int64(core.Day))
	if c.chance(2) {
		c.end(n, n.kill)
	}
	c.after(2*outageMax, func() { n.date = 0 })
}
