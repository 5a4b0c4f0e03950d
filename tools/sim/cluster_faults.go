package main

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
)

// clusterFault is a kind of fault that affects a node or starts at one.
type clusterFault struct {
	name string
	do   func(*cluster, *node)
}

var clusterFaults = []clusterFault{
	{"kill", func(c *cluster, n *node) { c.end(n, n.kill) }},
	{"stop", func(c *cluster, n *node) { c.end(n, n.handOver) }},
	{"power", (*cluster).cutPower},
	{"blackout", (*cluster).blackout},
	{"split", (*cluster).split},
	{"cut", (*cluster).cutWays},
	{"reject", (*cluster).reject},
	{"reset", (*cluster).resetSockets},
	{"delay", (*cluster).delay},
	{"pause", (*cluster).pause},
	{"clock", (*cluster).setClock},
	{"date", single((*cluster).setDate)},
	{"backup", single((*cluster).restoreBackup)},
	{"clone", single((*cluster).clone)},
	{"metadata", single((*cluster).corruptMetadata)},
	{"fill", (*cluster).fillDisks},
	{"force", func(*cluster, *node) {}}, // it happens in the finale
	{"stuck", (*cluster).stallDisk},
	{"disk", func(c *cluster, _ *node) { c.plan.diskFaults = true; c.faults.breakDisk() }},
	{"read", (*cluster).failReads},
	{"full", func(c *cluster, _ *node) { c.plan.fullDisk = true; c.faults.fillDisk() }},
	{"flip", single((*cluster).flipBits)},
	{"address", (*cluster).changeAddress},
	{"stranger", single((*cluster).meetStrangers)},
	{"move", (*cluster).move},
	{"drain", single((*cluster).drain)},
	{"exchange", single((*cluster).exchange)},
	{"replace", single((*cluster).replace)},
	{"restore", single((*cluster).restore)},
}

func clusterFaultNamed(name string) clusterFault {
	return clusterFaults[slices.IndexFunc(clusterFaults, func(f clusterFault) bool { return f.name == name })]
}

// chooseFaults enables a few fault kinds for a run. With all of them at once, too little would be
// written to detect data loss.
func (c *cluster) chooseFaults() {
	allowed := slices.DeleteFunc(slices.Clone(clusterFaults), func(f clusterFault) bool {
		return c.only != nil && !slices.Contains(c.only, f.name)
	})
	for range 2 + c.random.IntN(5) {
		f := pick(c.world, allowed...)
		if c.kinds = append(c.kinds, f); f.name == "flip" || f.name == "replace" {
			c.factorMin = 3
		}
	}
}

// has reports whether the run has a kind of fault.
func (c *cluster) has(name string) bool {
	return slices.ContainsFunc(c.kinds, func(f clusterFault) bool { return f.name == name })
}

func (c *cluster) beginFaults() {
	c.faults.on = true
	c.faults.later(10e6, pick[int64](c.world, 600e6, 1500e6, 3e9), c.strike)
	if c.plan.resets {
		c.faults.later(100e6, 600e6, c.faults.resetWire)
	}
}

// strike injects one fault. It usually waits while a node is down, because nothing happens without
// a quorum.
func (c *cluster) strike() {
	if !c.faults.on || c.allServe() != "" && !c.chance(3) {
		return
	}
	f, n := pick(c.world, c.kinds...), pick(c.world, c.nodes...)
	c.note("fault: "+f.name, int64(n.id))
	f.do(c, n)
}

// outageMax is the longest that a fault lasts.
const outageMax = 4e9

// outage picks a fault duration: shorter than the timeouts, about equal, or longer.
func (c *cluster) outage() int64 {
	return c.between(10e6, pick[int64](c.world, 300e6, 2e9, outageMax, outageMax))
}

// end terminates a process. The node may restart with a different number of shards.
func (c *cluster) end(n *node, how func()) {
	n.downUntil = c.clock.monotonic + c.outage()
	if c.chance(8) {
		n.shards = 1 + c.random.IntN(3)
	}
	how()
}

func (c *cluster) cutPower(n *node) {
	c.losses++
	n.boots++
	n.dark = true
	c.end(n, n.powerCut)
}

// blackout may keep one machine off for longer than the others wait for it.
func (c *cluster) blackout(late *node) {
	for _, n := range c.nodes {
		c.cutPower(n)
		n.downUntil = c.clock.monotonic + c.between(0, 500e6)
	}
	if c.chance(3) {
		late.downUntil += 2 * outageMax
	}
}

func (c *cluster) cut(from, to *node, lasts int64) {
	way, cuts := [2]*node{from, to}, c.network.cuts // healing replaces the map
	c.note("cut, for ms", int64(from.id), int64(to.id), lasts/1e6)
	c.faults.injected.cuts++
	cuts[way]++
	c.after(lasts, func() { cuts[way]-- })
}

// split partitions one or two nodes from the rest, in one or both directions.
func (c *cluster) split(n *node) {
	side, ways, lasts := []*node{n, pick(c.world, c.nodes...)}, c.random.IntN(4), c.outage()
	for _, in := range slices.Compact(side) {
		for _, out := range c.nodes {
			if slices.Contains(side, out) {
				continue
			}
			if ways != 0 {
				c.cut(in, out, lasts)
			}
			if ways != 1 {
				c.cut(out, in, lasts)
			}
		}
	}
}

// cutWays partitions two nodes from each other. All other nodes still reach both.
func (c *cluster) cutWays(n *node) {
	other, lasts := c.other(n), c.outage()
	if c.cut(n, other, lasts); c.chance(2) {
		c.cut(other, n, lasts)
	}
}

// reject simulates a firewall that resets and refuses a node's connections, so its peers
// immediately consider it down. The node itself may not notice.
func (c *cluster) reject(n *node) {
	lasts, unaware := c.outage(), c.chance(2)
	n.rejectsUntil = c.clock.monotonic + lasts
	for _, other := range c.nodes {
		c.cut(n, other, lasts)
		c.cut(other, n, lasts)
	}
	for _, s := range n.sockets {
		if s.other.reset(); !unaware {
			s.reset()
		}
	}
}

func (c *cluster) other(n *node) *node {
	return c.nodes[(int(n.id)+c.random.IntN(len(c.nodes)-1))%len(c.nodes)]
}

func (c *cluster) resetSockets(n *node) {
	for _, s := range n.sockets {
		if c.chance(2) {
			c.faults.injected.resets++
			s.reset()
		}
	}
}

func (c *cluster) delay(n *node) {
	c.network.slow = n
	c.after(c.outage(), func() { c.network.slow = nil })
}

func (c *cluster) pause(n *node) {
	if n.state != nodeDown {
		c.faults.injected.pauses++
		n.pausedUntil = max(n.pausedUntil, c.clock.monotonic+c.outage())
	}
}

// skewMax is the most that setClock moves a clock.
const skewMax = 600e9

// setClock skews a node's clock, within the tolerance for producer timestamps.
func (c *cluster) setClock(n *node) {
	c.faults.injected.jumps++
	most := pick[int64](c.world, 1e9, 30e9, skewMax)
	n.skew = c.between(-most, most)
}

// stallDisk makes some writes or fsyncs take seconds.
func (c *cluster) stallDisk(n *node) {
	c.faults.inject(n, &mem.Fault{Kind: pick(c.world, core.DiskWrite, core.DiskSync),
		Path: pick(c.world, "*", "*.jnl", "*.log"), Count: 1 + c.random.IntN(3),
		Action: mem.FaultDelay, Delay: c.outage()})
}

// failReads starts a consumer at the beginning of a partition whose files one node cannot read.
func (c *cluster) failReads(n *node) {
	h := pick(c.world, c.histories()...)
	c.plan.diskFaults = true
	c.faults.inject(n, &mem.Fault{Kind: core.DiskRead, Path: fmt.Sprintf("*%x*.log", h.topic.id),
		Count: 1 + c.random.IntN(4)})
	c.newReader(h).follow()
}

// flipBits corrupts one node's writes to the segments of one topic.
func (c *cluster) flipBits(n *node) {
	c.plan.flips = true
	c.losses++
	c.faults.inject(n, &mem.Fault{Kind: core.DiskWrite, Action: mem.FaultFlip,
		Path: fmt.Sprintf("*%x*.log", pick(c.world, c.histories()...).topic.id),
		Skip: c.random.IntN(4), Count: 1 + c.random.IntN(3), Bit: c.between(0, 8*4096)})
}

// heal ends all faults. Clocks stay as they are.
func (c *cluster) heal() {
	c.note("heal")
	c.faults.heal()
	c.healed, c.plan.diskLatencyMax, c.plan.jobDelayMax = true, 200e3, 5e6
	c.network.cuts, c.network.slow = map[[2]*node]int{}, nil
	for _, n := range c.nodes {
		n.downUntil, n.rejectsUntil = 0, 0
		for _, wire := range n.wires {
			wire.habit, wire.resetUpAfter = c.habit(), -1
		}
		if n.refused == n.life { // only a restart recovers the partition
			n.kill()
		}
	}
}
