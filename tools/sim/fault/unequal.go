package fault

import (
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// unequalDisks gives each disk a different size until healing, and then makes replicas move. Some
// copies fit, and the others must wait for room.
func (c *Injector) unequalDisks(n *world.Node) {
	if c.Chance(2) {
		c.exchange(n)
	} else {
		c.drain(n)
	}
	c.Plan.FullDisk = true // producers can fill the smallest disks
	for _, n := range c.Nodes {
		total, free, _ := n.Files.Space()
		used := max(total-free, int64(n.Shards)*int64(n.Config.Storage.JournalSize))
		size := used + used*world.Pick[int64](c.World, 8, 15, 30, 100, 1000)/100
		c.Note("disk size", int64(n.ID), size)
		n.Files.SetCapacity(size)
	}
	c.Count(world.CountUnequalDisks)
}
