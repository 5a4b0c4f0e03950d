package fault

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// setDate puts one node's clock far ahead or far behind, beyond every retention time, and may restart
// the node with it.
func (c *Injector) setDate(n *world.Node) {
	c.Count(world.CountJumps)
	n.Date = world.Pick[int64](c.World, 30, 30, 3650, -30, -30, -7300) * int64(core.Day)
	c.Note("wrong date, by days", int64(n.ID), n.Date/int64(core.Day))
	if c.Chance(2) {
		c.end(n, n.Kill)
	}
	c.After(2*world.OutageMax, func() { n.Date = 0 })
}
