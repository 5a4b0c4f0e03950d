package world

import (
	"errors"
	"strings"

	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/shard/metadata"
)

// Repeat calls do repeatedly while faults are enabled.
func (w *World) Repeat(least, most int64, do func()) {
	w.After(w.Between(least, most), func() {
		if w.FaultsOn && w.Failed == nil {
			do()
			w.Repeat(least, most, do)
		}
	})
}

func (w *World) Inject(n *Node, fault *mem.Fault) {
	n.Files.Inject(fault)
	w.rules, n.Rules = append(w.rules, fault), append(n.Rules, fault)
}

// afterEnd checks that a process that exited on its own had a valid reason.
func (w *World) afterEnd(n *Node, err error) {
	if w.Plan.DiskFaults || w.Plan.FullDisk || n.Leaves {
		return
	}
	if n.Corrupted && errors.Is(err, metadata.ErrRecovered) {
		return
	}
	if n.Restored && strings.Contains(err.Error(), "is an old copy") {
		return
	}
	// A replacement node may reach only nodes that don't know about it yet. Restart it once.
	if n.Replaced && strings.Contains(err.Error(), "comes with the data folder") {
		n.Replaced = false
		return
	}
	w.Fail("%v ended by itself although its disk has no fault: %v", n, err)
}

// arm installs the rules that have hits left on the next process's disk.
func (w *World) arm(n *Node) {
	for _, rule := range n.Rules {
		n.Files.Inject(rule)
	}
}

// countHits adds up the rules' hits.
func (w *World) countHits() {
	for _, rule := range w.rules {
		hits := rule.Hits()
		switch rule.Action {
		case mem.FaultFail:
			w.Counts[CountDiskFailures] += hits
		case mem.FaultShort:
			w.Counts[countDiskShorts] += hits
		case mem.FaultTear:
			w.Counts[countDiskTears] += hits
		case mem.FaultDelay:
			if w.Counts[countDiskDelays] += hits; hits > 0 {
				w.StalledUntil = max(w.StalledUntil, w.Clock.Elapsed+rule.Delay)
			}
		case mem.FaultFlip:
			w.Counts[countDiskFlips] += hits
		}
	}
	w.rules = nil
}

const day = int64(24 * 3600e9)

// ClockErrors are wall clock offsets: a machine boots in 1970 or 2046, or the month is set wrong.
// They differ by more than any downtime that the broker considers plausible.
var ClockErrors = []int64{0, 2 * day, 365 * day, 20 * 365 * day, -30 * day, -56 * 365 * day}

// OutageMax is the longest that a fault lasts.
const OutageMax = 4e9

// cut blocks one direction between two nodes for a while.

func (w *World) Cut(from, to *Node, lasts int64) {
	way, cuts := [2]*Node{from, to}, w.Network.cuts // healing replaces the map
	w.Note("cut, for ms", int64(from.ID), int64(to.ID), lasts/1e6)
	w.Count(CountCuts)
	cuts[way]++
	w.After(lasts, func() { cuts[way]-- })
}

// WithoutDiskFaults lets the simulator edit a stopped node's files. The disk's faults and its lack
// of space are meant for the broker, and apply again afterward.
func (w *World) WithoutDiskFaults(n *Node, edit func()) {
	capacity, _, _ := n.Files.Space()
	n.Files.ClearFaults()
	n.Files.SetCapacity(1 << 50)
	edit()
	n.Files.SetCapacity(capacity)
	w.arm(n)
}

// Heal ends all faults. A wrong clock may stay wrong, which must have no visible effect.
func (w *World) Heal() {
	w.Note("heal")
	w.FaultsOn = false
	w.countHits()
	w.FreeMemory()
	if w.Chance(2) {
		w.Clock.Wrong = 0
	}
	if w.Bucket != nil {
		w.Bucket.heal()
	}
	w.Healed, w.Plan.DiskLatencyMax, w.Plan.JobDelayMax = true, 200e3, 5e6
	w.Network.cuts, w.Network.holes, w.Network.Slow = map[[2]*Node]int{}, nil, nil
	for _, n := range w.Nodes {
		n.DownUntil, n.RejectsUntil, n.Rules, n.LossPercent = 0, 0, nil, 0
		n.Files.ClearFaults()
		n.Files.SetCapacity(1 << 50)
		for _, wire := range n.Wires {
			wire.path, wire.ResetUpAfter = w.randomPath(), -1
		}
		if n.RejectedIn == n.Life { // only a restart recovers the partition
			n.Kill()
		}
	}
}
