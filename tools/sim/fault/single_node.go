package fault

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/tools/sim/world"
)

func (c *Injector) endLater() {
	w, p := c.World, &c.World.Plan
	c.Repeat(p.EndEvery/2, p.EndEvery, func() {
		n := w.Nodes[w.Random.IntN(len(w.Nodes))]
		if n.State == world.NodeDown {
			return
		}
		switch p.Ends[w.Random.IntN(len(p.Ends))] {
		case "power":
			n.PowerCut()
		case "twice":
			n.PowerCut()
			w.After(w.Between(10e6, 300e6), func() {
				if n.State != world.NodeDown {
					n.PowerCut()
				}
			})
		case "kill":
			n.Kill()
			if w.Random.IntN(3) == 0 { // cut the power a moment later, before any fsync
				n.PowerCut()
			}
		case "stop":
			n.Stop()
		case "shards":
			n.Shards = 1 + w.Random.IntN(3)
			if w.Random.IntN(2) == 0 {
				n.Stop()
			} else {
				n.Kill()
			}
		}
	})
}

func (c *Injector) resetWire() {
	w := c.World
	if wire := c.anyWire(); wire != nil {
		c.Count(world.CountResets)
		switch w.Random.IntN(3) {
		case 0:
			wire.Reset()
		case 1:
			wire.ResetUpAfter = w.Random.IntN(2000)
		case 2:
			wire.HangUp(true)
		}
	}
}

func (c *Injector) stallWire() {
	w := c.World
	if wire := c.anyWire(); wire != nil && !wire.Stalled {
		w.Note("stall", wire.Number)
		c.Count(world.CountStalls)
		wire.Stall()
		w.After(w.Between(50e6, 1500e6), wire.Resume)
	}
}

func (c *Injector) anyWire() *world.Wire {
	w := c.World
	n := w.Nodes[w.Random.IntN(len(w.Nodes))]
	if len(n.Wires) == 0 {
		return nil
	}
	return n.Wires[w.Random.IntN(len(n.Wires))]
}

func (c *Injector) jumpClock() {
	w := c.World
	w.Clock.Wrong = world.ClockErrors[w.Random.IntN(len(world.ClockErrors))]
	c.Count(world.CountJumps)
	w.Note("clock jumps", w.Clock.Now())
}

// breakDisk injects a disk fault rule.
func (c *Injector) breakDisk() {
	w := c.World
	n := w.Nodes[w.Random.IntN(len(w.Nodes))]
	kinds := []core.DiskOpKind{core.DiskWrite, core.DiskSync, core.DiskRead, core.DiskAllocate,
		core.DiskCreate, core.DiskSyncDir, core.DiskOpen}
	paths := []string{"*.log", "*.jnl", "*.state", "*.index", "*"}
	fault := &mem.Fault{Kind: kinds[w.Random.IntN(len(kinds))],
		Path: paths[w.Random.IntN(len(paths))], Skip: w.Random.IntN(20),
		Count: 1 + w.Random.IntN(2)}
	switch w.Random.IntN(5) {
	case 0:
		fault.Action, fault.Delay = mem.FaultDelay, w.Between(10e6, 2e9)
	case 1:
		fault.Kind, fault.Action, fault.Bytes = core.DiskWrite, mem.FaultShort, w.Random.IntN(8192)
	case 2:
		fault.Kind, fault.Action, fault.Bytes = core.DiskWrite, mem.FaultTear, w.Random.IntN(8192)
	}
	w.Note("disk fault "+fault.Path, int64(n.ID), int64(fault.Kind), int64(fault.Action),
		int64(fault.Skip))
	c.Inject(n, fault)
}

func (c *Injector) fillDisk() {
	w := c.World
	n := w.Nodes[w.Random.IntN(len(w.Nodes))]
	total, free, _ := n.Files.Space()
	used := total - free
	room := w.Random.Int64N(2 << 20)
	w.Note("disk full", int64(n.ID), used, room)
	n.Files.SetCapacity(used + room)
	c.Count(world.CountFull)
	w.After(w.Between(100e6, 700e6), func() {
		w.Note("disk has room", used)
		n.Files.SetCapacity(1 << 50)
	})
}
