package fault

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// outage picks a fault duration: shorter than the timeouts, about equal, or longer.
func (c *Injector) outage() int64 {
	return c.Between(10e6, world.Pick[int64](c.World, 300e6, 2e9, world.OutageMax, world.OutageMax))
}

// end terminates a process. The node may restart with a different number of shards.
func (c *Injector) end(n *world.Node, how func()) {
	n.DownUntil = c.Clock.Elapsed + c.outage()
	if c.Chance(8) {
		n.Shards = 1 + c.Random.IntN(3)
	}
	how()
}

func (c *Injector) cutPower(n *world.Node) {
	c.Losses++
	n.Boots++
	n.Dark = true
	c.end(n, n.PowerCut)
}

// blackout may keep one machine off for longer than the others wait for it.
func (c *Injector) blackout(late *world.Node) {
	for _, n := range c.Nodes {
		c.cutPower(n)
		n.DownUntil = c.Clock.Elapsed + c.Between(0, 500e6)
	}
	if c.Chance(3) {
		late.DownUntil += 2 * world.OutageMax
	}
}

// split partitions one or two nodes from the rest, in one or both directions.
func (c *Injector) split(n *world.Node) {
	side, ways, lasts := []*world.Node{n, world.Pick(c.World, c.Nodes...)}, c.Random.IntN(4), c.outage()
	for _, in := range slices.Compact(side) {
		for _, out := range c.Nodes {
			if slices.Contains(side, out) {
				continue
			}
			if ways != 0 {
				c.Cut(in, out, lasts)
			}
			if ways != 1 {
				c.Cut(out, in, lasts)
			}
		}
	}
}

// cutWays partitions two nodes from each other. All other nodes still reach both.
func (c *Injector) cutWays(n *world.Node) {
	other, lasts := c.Other(n), c.outage()
	if c.Cut(n, other, lasts); c.Chance(2) {
		c.Cut(other, n, lasts)
	}
}

// blackHole drops a node's large packets, or all packets of its replication connections, in one or both directions.
// It can outlast other faults, because the nodes need several seconds to notice it.
func (c *Injector) blackHole(n *world.Node) {
	hole := world.Pick(c.World, world.BlackHole{BytesMax: 1200}, world.BlackHole{SparesControl: true})
	ways, lasts := c.Random.IntN(4), c.Between(10e6, 2*world.OutageMax)
	for _, other := range c.Nodes {
		if other != n && ways != 0 {
			c.Swallow(n, other, hole, lasts)
		}
		if other != n && ways != 1 {
			c.Swallow(other, n, hole, lasts)
		}
	}
}

// reject simulates a firewall that resets and rejects a node's connections, so its peers
// immediately consider it down. The node itself may not notice.
func (c *Injector) reject(n *world.Node) {
	lasts, unaware := c.outage(), c.Chance(2)
	n.RejectsUntil = c.Clock.Elapsed + lasts
	for _, other := range c.Nodes {
		c.Cut(n, other, lasts)
		c.Cut(other, n, lasts)
	}
	for _, s := range n.Sockets {
		if s.Other.Reset(); !unaware {
			s.Reset()
		}
	}
}

func (c *Injector) Other(n *world.Node) *world.Node {
	return c.Nodes[(int(n.ID)+c.Random.IntN(len(c.Nodes)-1))%len(c.Nodes)]
}

func (c *Injector) resetSockets(n *world.Node) {
	if !c.Clustered {
		c.resetWire()
	}
	for _, s := range n.Sockets {
		if c.Chance(2) {
			c.Count(world.CountResets)
			s.Reset()
		}
	}
}

func (c *Injector) delay(n *world.Node) {
	if c.Chance(3) {
		n.LossPercent = world.Pick(c.World, 1, 10)
	} else {
		c.Network.Slow = n
	}
	n.Blame(world.OutageMax)
	c.After(c.outage(), func() { c.Network.Slow, n.LossPercent = nil, 0 })
}

func (c *Injector) pause(n *world.Node) {
	if n.State != world.NodeDown {
		c.Count(world.CountPauses)
		n.Blame(world.OutageMax)
		n.PausedUntil = max(n.PausedUntil, c.Clock.Elapsed+c.outage())
	}
}

// setClock skews a node's clock, within the tolerance for producer timestamps.
func (c *Injector) setClock(n *world.Node) {
	use := c.Plan.ClockUse
	if !c.Clustered && use == world.ClocksIgnored {
		c.Plan.ClockJumps = true
		c.jumpClock()
		return
	}
	c.Count(world.CountJumps)
	most := world.Pick[int64](c.World, world.SmallSkewMax, 30e9, world.SkewMax)
	if use == world.ClocksChecked || use == world.ClocksDelayJobs && n != c.Nodes[0] {
		most = world.SmallSkewMax
	}
	n.Skew = c.Between(-most, most)
}

// stallDisk makes some writes or fsyncs take seconds.
func (c *Injector) stallDisk(n *world.Node) {
	n.Blame(3 * world.OutageMax)
	c.Inject(n, &mem.Fault{Kind: world.Pick(c.World, core.DiskWrite, core.DiskSync),
		Path: world.Pick(c.World, "*", "*.jnl", "*.log"), Count: 1 + c.Random.IntN(3),
		Action: mem.FaultDelay, Delay: c.outage()})
}

// failReads starts a consumer at the beginning of a partition whose files one node cannot read.
func (c *Injector) failReads(n *world.Node) {
	h := c.anyPartition()
	if h == nil {
		return
	}
	c.Plan.DiskFaults = true
	c.Inject(n, &mem.Fault{Kind: core.DiskRead, Path: fmt.Sprintf("*%x*.log", h.Topic.ID),
		Count: 1 + c.Random.IntN(4)})
	h.Cluster.NewConsumer(h).Follow()
}

// flipBits corrupts one node's writes to the segments of one topic.
func (c *Injector) flipBits(n *world.Node) {
	h := c.anyPartition()
	if h == nil {
		return
	}
	c.ExpectCorruption()
	c.Inject(n, &mem.Fault{Kind: core.DiskWrite, Action: mem.FaultFlip,
		Path: fmt.Sprintf("*%x*.log", h.Topic.ID),
		Skip: c.Random.IntN(4), Count: 1 + c.Random.IntN(3), Bit: c.Between(0, 8*4096)})
}

// ExpectCorruption records that a replica is corrupt.
func (c *Injector) ExpectCorruption() {
	c.Plan.Flips = true
	c.Losses++
}
