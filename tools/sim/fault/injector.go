// Package fault injects faults into a world, and plays the operator who repairs them.
package fault

import (
	"slices"

	"github.com/pulsemq/pulsemq/tools/sim/client"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

// kind is a kind of fault that affects a node or starts at one.
type kind struct {
	name    string
	oneNode bool // it needs no cluster
	do      func(*Injector, *world.Node)
}

// LostBucket needs the tiering workload, which injects it after healing.
const LostBucket = "bucket"

var kinds = []kind{
	{"kill", true, func(c *Injector, n *world.Node) { c.end(n, n.Kill) }},
	{"stop", true, func(c *Injector, n *world.Node) { c.end(n, n.HandOver) }},
	{"power", true, (*Injector).cutPower},
	{"blackout", true, (*Injector).blackout},
	{"split", false, (*Injector).split},
	{"cut", false, (*Injector).cutWays},
	{"hole", false, (*Injector).blackHole},
	{"reject", false, (*Injector).reject},
	{"reset", true, (*Injector).resetSockets},
	{"delay", false, (*Injector).delay},
	{"pause", true, (*Injector).pause},
	{"slow", false, (*Injector).slowBriefly},
	{"clock", true, (*Injector).setClock},
	{"date", false, single((*Injector).setDate)},
	{"backup", false, single((*Injector).restoreBackup)},
	{"clone", false, single((*Injector).cloneNode)},
	{"metadata", false, single((*Injector).corruptMetadata)},
	{"fill", true, (*Injector).fillDisks},
	{"force", false, func(*Injector, *world.Node) {}}, // it happens after healing
	{"stuck", true, (*Injector).stallDisk},
	{"disk", true, func(c *Injector, _ *world.Node) { c.Plan.DiskFaults = true; c.breakDisk() }},
	{"read", true, (*Injector).failReads},
	{"full", true, func(c *Injector, _ *world.Node) { c.Plan.FullDisk = true; c.fillDisk() }},
	{"flip", false, single((*Injector).corruptReplica)},
	{"address", false, (*Injector).changeAddress},
	{"stranger", false, single((*Injector).meetStrangers)},
	{"move", false, (*Injector).move},
	{"drain", false, single((*Injector).drain)},
	{"exchange", false, single((*Injector).exchange)},
	{"unequal", false, single((*Injector).unequalDisks)},
	{"replace", false, single((*Injector).replace)},
	{"restore", false, single((*Injector).restore)},
	{shardFault, true, (*Injector).cutMove},
	{"delete", true, (*Injector).deleteAnyTopic},
	{LostBucket, true, func(*Injector, *world.Node) {}},
}

// Names lists the faults that a number of nodes can have.
func Names(nodes int) (names []string) {
	for _, k := range kinds {
		if k.oneNode || nodes > 1 {
			names = append(names, k.name)
		}
	}
	return names
}

// Injector injects a run's faults, and acts as its operator.
type Injector struct {
	*client.Cluster
	Only         []string // the faults that the command line has chosen, or nil
	favored      []string // each entry makes a fault more likely
	excluded     []string
	Enabled      []string
	OnBegin      []func()
	LosesHistory bool // a forced recovery may lose acknowledged metadata
	pendingCut   pendingCut
}

func NewInjector(c *client.Cluster, only []string) *Injector {
	f := &Injector{Cluster: c, Only: only}
	if p := &c.Plan; only != nil {
		p.Ends, p.Resets, p.Stalls, p.DiskFaults, p.FullDisk = nil, p.Resets && c.Clustered, false, false, false
		p.ClockJumps, p.ClockWrong = false, false
	}
	c.OnTurn = append(c.OnTurn, f.countTurn)
	c.OnView = func() {
		if c.FaultsOn && c.Chance(6) { // random faults rarely hit a leader change
			c.After(c.Between(0, 4*(c.Plan.DiskLatencyMax+c.Network.DelayMax)), f.strike)
		}
	}
	return f
}

// Favor makes faults more likely.
func (c *Injector) Favor(names ...string) { c.favored = append(c.favored, names...) }

// Exclude turns off the faults that a workload's checks cannot tolerate.
func (c *Injector) Exclude(names ...string) {
	c.excluded = append(c.excluded, names...)
	c.Enabled = slices.DeleteFunc(c.Enabled, c.isExcluded)
	if c.isExcluded("disk") {
		c.Plan.DiskFaults = false
	}
}

func (c *Injector) isExcluded(name string) bool { return slices.Contains(c.excluded, name) }

// Choose enables a few kinds of fault. With all of them at once, too little would be written to detect
// data loss. A single node has the faults of its plan, and sometimes one more.
func (c *Injector) Choose() {
	switch {
	case c.Only != nil:
		c.Enable(c.Only, 2+c.Random.IntN(5))
	case c.Clustered:
		c.Enable(append(Names(c.Size), c.favored...), 2+c.Random.IntN(5))
	case c.Chance(3):
		c.Enable([]string{"stuck", "pause", "fill", "delete", shardFault, shardFault}, 1)
	}
	if c.Has("clock") {
		c.ClockSlack += 2 * world.SmallSkewMax
	}
}

// Enable replaces the run's faults by drawing from a list a number of times.
func (c *Injector) Enable(names []string, draws int) {
	names, c.Enabled = slices.DeleteFunc(slices.Clone(names), c.isExcluded), nil
	for range min(draws, draws*len(names)) {
		c.Enabled = append(c.Enabled, world.Pick(c.World, names...))
	}
	if c.Clustered && (c.Has("flip") || c.Has("replace")) {
		c.FactorMin = 3
	}
}

// Has reports whether the run has a kind of fault.
func (c *Injector) Has(name string) bool { return slices.Contains(c.Enabled, name) }

// During has begin call do, which may start a workload's own faults and changes.
func (c *Injector) During(do func()) { c.OnBegin = append(c.OnBegin, do) }

// Begin injects faults until the world is healed.
func (c *Injector) Begin() {
	p := &c.Plan
	c.FaultsOn, c.Healed = true, false
	for _, do := range c.OnBegin {
		do()
	}
	c.Repeat(10e6, world.Pick[int64](c.World, 600e6, 1500e6, 3e9), c.strike)
	c.beginShardMoves()
	if p.Pressure != nil {
		c.beginPressure()
	}
	if p.Resets {
		c.Repeat(100e6, 600e6, c.resetWire)
	}
	if c.Clustered {
		return
	}
	if len(p.Ends) > 0 {
		c.endLater()
	}
	if p.Stalls {
		c.Repeat(100e6, 400e6, c.stallWire)
	}
	if p.ClockJumps {
		c.Repeat(300e6, 900e6, c.jumpClock)
	}
	if p.DiskFaults {
		c.Repeat(100e6, 700e6, c.breakDisk)
	}
	if p.FullDisk {
		c.Repeat(200e6, 800e6, c.fillDisk)
	}
}

// strike injects one fault. It usually waits while a node is down, because nothing happens without
// a quorum.
func (c *Injector) strike() {
	if c.FaultsOn && (c.AllServe() == "" || c.Chance(3)) {
		c.StrikeAt(world.Pick(c.World, c.Nodes...))
	}
}

// StrikeAt injects one of the run's faults at a node.
func (c *Injector) StrikeAt(n *world.Node) {
	if len(c.Enabled) == 0 {
		return
	}
	name := world.Pick(c.World, c.Enabled...)
	c.Note("fault: "+name, int64(n.ID))
	if k := kinds[slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })]; k.oneNode || c.Clustered {
		k.do(c, n)
	}
}

// RunLasting runs the faults that need a healthy cluster to start from.
func (c *Injector) RunLasting() {
	c.lastingSlowness()
	c.lastingFullDisks()
	c.forcedRecovery()
}

// awaitRest waits until the operator's changes have finished, and all replicas have caught up.
func (c *Injector) awaitRest() {
	c.Once(client.AtRest, func() {})
	c.Await(world.HealTime, c.Changed)
	c.Await(world.HealTime, c.Settled)
}

// anyPartition returns a random partition of any workload, or nil if there is none.
func (c *Injector) anyPartition() *client.History {
	var list []*client.History
	for _, view := range c.Workloads {
		list = append(list, view.Histories()...)
	}
	if len(list) == 0 {
		return nil
	}
	return world.Pick(c.World, list...)
}

// eachWorkload calls do with every workload's view.
func (c *Injector) eachWorkload(do func(*client.Cluster)) {
	for _, view := range c.Workloads {
		do(view)
	}
}
