package fault

import (
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// unequalDisks gives each disk a different size until healing, and then makes replicas move. Some
// copies fit, and the others must wait for room.
func (c *Injector) unequalDisks(n *world.Node) {
	if c.Chance(2) {
		c.exchange(n)
		c.checkCopiesFit(c.Nodes[len(c.Nodes)-1])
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

// checkCopiesFit checks that a new node is sent no replica until its disk has had room. The other nodes
// aren't checked, because the controller may rightly act on a report from before their disks shrank.
func (c *Injector) checkCopiesFit(added *world.Node) {
	before := c.NewestView()
	if before == nil || c.Has("move") { // an operator's move doesn't wait for the node's first report
		return
	}
	hadRoom := false
	c.OnTurn = append(c.OnTurn, func(n *world.Node) {
		if n == added && !hadRoom && n.View != nil && len(n.View.Brokers()) > 1 { // it now reports its space
			total, free, _ := n.Files.Space()
			hadRoom = free >= total/10*3/4 // even an urgent copy leaves this much free
		}
	})
	c.Every(400e6, func() bool {
		if hadRoom || added.State != world.NodeUp {
			return !hadRoom
		}
		c.Count(world.CountNoRoom)
		for _, s := range added.Step.Snapshots() {
			for _, p := range s.Partitions {
				t, current := before.TopicByName(p.Topic), added.View.TopicByName(p.Topic)
				if t != nil && current != nil && t.ID == current.ID && int(p.Number) < len(t.Partitions) {
					c.Fail("%s/%d is copied to %v, which has never had room", p.Topic, p.Number, added)
				}
			}
		}
		return true
	})
}
