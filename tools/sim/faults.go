package main

import (
	"errors"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/metadata"
)

// faults injects faults into the nodes and tracks their expected effects.
type faults struct {
	world *world
	on    bool
	rules []*mem.Fault

	injected injected
	// stalledUntil is when the delayed disk operations that healing has found will have ended.
	stalledUntil int64
}

// begin plans the faults of a run.
func (f *faults) begin() {
	p := &f.world.plan
	f.on = true
	if len(p.ends) > 0 {
		f.endLater()
	}
	if p.resets {
		f.later(100e6, 600e6, f.resetWire)
	}
	if p.stalls {
		f.later(100e6, 400e6, f.stallWire)
	}
	if p.clockJumps {
		f.later(300e6, 900e6, f.jumpClock)
	}
	if p.diskFaults {
		f.later(100e6, 700e6, f.breakDisk)
	}
	if p.fullDisk {
		f.later(200e6, 800e6, f.fillDisk)
	}
}

// later calls do repeatedly while faults are enabled.
func (f *faults) later(least, most int64, do func()) {
	f.world.after(f.world.between(least, most), func() {
		if f.on && f.world.failed == nil {
			do()
			f.later(least, most, do)
		}
	})
}

func (f *faults) endLater() {
	w, p := f.world, &f.world.plan
	f.later(p.endEvery/2, p.endEvery, func() {
		n := w.nodes[w.random.IntN(len(w.nodes))]
		if n.state == nodeDown {
			return
		}
		w.counts.ends++
		switch p.ends[w.random.IntN(len(p.ends))] {
		case "power":
			n.powerCut()
		case "twice":
			n.powerCut()
			w.after(w.between(10e6, 300e6), func() {
				if n.state != nodeDown {
					n.powerCut()
				}
			})
		case "kill":
			n.kill()
			if w.random.IntN(3) == 0 { // cut the power a moment later, before any fsync
				n.powerCut()
			}
		case "stop":
			n.stop()
		case "shards":
			p.shards = 1 + w.random.IntN(3)
			if w.random.IntN(2) == 0 {
				n.stop()
			} else {
				n.kill()
			}
		}
	})
}

func (f *faults) resetWire() {
	w := f.world
	if c := w.anyWire(); c != nil {
		f.injected.resets++
		switch w.random.IntN(3) {
		case 0:
			c.reset()
		case 1:
			c.resetUpAfter = w.random.IntN(2000)
		case 2:
			c.hangUp(true)
		}
	}
}

func (f *faults) stallWire() {
	w := f.world
	if c := w.anyWire(); c != nil && !c.stalled {
		w.note("stall", c.number)
		f.injected.stalls++
		c.stall()
		w.after(w.between(50e6, 1500e6), c.resume)
	}
}

func (w *world) anyWire() *wire {
	n := w.nodes[w.random.IntN(len(w.nodes))]
	if len(n.wires) == 0 {
		return nil
	}
	return n.wires[w.random.IntN(len(n.wires))]
}

const day = int64(24 * 3600e9)

// clockErrors are wall clock offsets: a machine boots in 1970 or 2046, or the month is set wrong.
// They differ by more than any downtime that the broker considers plausible.
var clockErrors = []int64{0, 2 * day, 365 * day, 20 * 365 * day, -30 * day, -56 * 365 * day}

func (f *faults) jumpClock() {
	w := f.world
	w.clock.wrong = clockErrors[w.random.IntN(len(clockErrors))]
	f.injected.jumps++
	w.note("clock jumps", w.clock.Now())
}

// breakDisk injects a disk fault rule.
func (f *faults) breakDisk() {
	w := f.world
	n := w.nodes[w.random.IntN(len(w.nodes))]
	kinds := []core.DiskOpKind{core.DiskWrite, core.DiskSync, core.DiskRead, core.DiskAllocate,
		core.DiskCreate, core.DiskSyncDir, core.DiskOpen}
	paths := []string{"*.log", "*.jnl", "*.state", "*.index", "*"}
	fault := &mem.Fault{Kind: kinds[w.random.IntN(len(kinds))],
		Path: paths[w.random.IntN(len(paths))], Skip: w.random.IntN(20),
		Count: 1 + w.random.IntN(2)}
	switch w.random.IntN(5) {
	case 0:
		fault.Action, fault.Delay = mem.FaultDelay, w.between(10e6, 2e9)
	case 1:
		fault.Kind, fault.Action, fault.Bytes = core.DiskWrite, mem.FaultShort, w.random.IntN(8192)
	case 2:
		fault.Kind, fault.Action, fault.Bytes = core.DiskWrite, mem.FaultTear, w.random.IntN(8192)
	}
	w.note("disk fault "+fault.Path, int64(n.id), int64(fault.Kind), int64(fault.Action),
		int64(fault.Skip))
	f.inject(n, fault)
}

func (f *faults) inject(n *node, fault *mem.Fault) {
	n.files.Inject(fault)
	f.rules, n.rules = append(f.rules, fault), append(n.rules, fault)
}

func (f *faults) fillDisk() {
	w := f.world
	n := w.nodes[w.random.IntN(len(w.nodes))]
	total, free, _ := n.files.Space()
	used := total - free
	room := w.random.Int64N(2 << 20)
	w.note("disk full", int64(n.id), used, room)
	n.files.SetCapacity(used + room)
	f.injected.full++
	w.after(w.between(100e6, 700e6), func() {
		w.note("disk has room", used)
		n.files.SetCapacity(1 << 50)
	})
}

// afterEnd checks that a process that exited on its own had a valid reason.
func (f *faults) afterEnd(n *node, err error) {
	if f.world.plan.diskFaults || f.world.plan.fullDisk || n.leaves {
		return
	}
	if n.corrupted && errors.Is(err, metadata.ErrRecovered) {
		return
	}
	if n.restored && strings.Contains(err.Error(), "is an old copy") {
		return
	}
	// A replacement node may reach only nodes that don't know about it yet. Restart it once.
	if n.replaced && strings.Contains(err.Error(), "comes with the data folder") {
		n.replaced = false
		return
	}
	f.world.fail("%v ended by itself although its disk has no fault: %v", n, err)
}

// arm installs the rules that have hits left on the next process's disk.
func (f *faults) arm(n *node) {
	for _, rule := range n.rules {
		n.files.Inject(rule)
	}
}

// count adds up the rules' hits.
func (f *faults) count() {
	for _, rule := range f.rules {
		hits := rule.Hits()
		switch rule.Action {
		case mem.FaultFail:
			f.injected.diskFailures += hits
		case mem.FaultShort:
			f.injected.diskShorts += hits
		case mem.FaultTear:
			f.injected.diskTears += hits
		case mem.FaultDelay:
			if f.injected.diskDelays += hits; hits > 0 {
				f.stalledUntil = max(f.stalledUntil, f.world.clock.monotonic+rule.Delay)
			}
		case mem.FaultFlip:
			f.injected.diskFlips += hits
		}
	}
	f.rules = nil
}

// heal ends all faults.
func (f *faults) heal() {
	f.on = false
	f.count()
	for _, n := range f.world.nodes {
		n.rules = nil
		n.files.ClearFaults()
		n.files.SetCapacity(1 << 50)
	}
	if f.world.random.IntN(2) == 0 {
		f.world.clock.wrong = 0 // otherwise it stays wrong, which must have no visible effect
	}
}
