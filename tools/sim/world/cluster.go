package world

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment/disk/mem"
	"github.com/pulsemq/pulsemq/segment/inspect"
)

func (w *World) planCluster(size int) {
	p := &w.Plan
	w.Clustered, w.Size = true, size
	p.Reactors, p.Time = 1, w.Between(3e9, 10e9)
	p.DiskFaults, p.FullDisk = false, false // until there has been one
	p.ClockJumps, p.ClockWrong, p.Stalls = false, false, false
	p.RequestSlots, p.ResponseSlots = cmp.Or(p.RequestSlots, 64), cmp.Or(p.ResponseSlots, 64)
	p.MessageSlots = 8 * cmp.Or(p.MessageSlots, 8) // must fit the pings of all nodes
	p.Light, p.SegmentBytes = !w.Chance(6), 1<<20  // the minimum for the metadata log
	p.CacheBytes = Pick(w, 32<<10, p.CacheBytes)   // a small cache forces disk reads
	p.Credit = Pick[uint32](w, 256<<10, 4<<20, 4<<20)
	w.Network = network{World: w, cuts: map[[2]*Node]int{}, DelayMax: Pick[int64](w, 100e3, 1e6, 10e6)}
	for range size {
		w.AddNode()
	}
}

// HealTime is the deadline for any operation without faults.
const HealTime = 40e9

// StartNodes starts all nodes, and waits until a cluster serves. A single node may meet its first
// fault during startup.
func (w *World) StartNodes() {
	if w.Plan.ClockWrong {
		w.Clock.Wrong = Pick(w, ClockErrors...)
	}
	if !w.Clustered {
		w.Nodes[0].Start()
		return
	}
	for _, n := range w.Nodes {
		w.After(w.Between(0, 200e6), n.Start)
	}
	w.Await(HealTime, w.AllServe)
}

// ShutDown stops all nodes at once, because none may wait for another. It then checks every disk as
// "pulsectl debug verify" does, because followers may have no readers.
func (w *World) ShutDown() {
	w.Await(HealTime, func() (missing string) {
		for _, n := range w.Nodes {
			if n.KeptDown = true; n.State != NodeDown {
				n.Stop()
				missing = n.String() + " does not stop"
			}
		}
		return missing
	})
	for _, n := range w.Nodes {
		// The journal of a corrupted node may still hold the corrupt byte.
		if w.Failed != nil || w.Plan.DiskFaults || w.Plan.Flips || n.Corrupted {
			continue
		}
		var report strings.Builder
		if sum, err := inspect.Verify(n.Files, inspect.NewReport(&report, false)); err != nil || !sum.Healthy() {
			w.Fail("the data directory of %v is corrupt (%v): %s", n, err, &report)
		}
	}
}

func (w *World) AddNode() *Node {
	n := &Node{World: w, ID: core.NodeID(len(w.Nodes) + 1), Files: mem.New()}
	n.Shards, n.Skew = Pick(w, 1, 1, 2), w.Between(-200e6, 200e6)
	w.Nodes = append(w.Nodes, n)
	return n
}

func (w *World) AllServe() string {
	for _, n := range w.Nodes {
		if n.State != NodeUp && !n.KeptDown && !n.Leaves {
			return n.String() + " does not serve"
		}
	}
	return ""
}

// sawView checks that all nodes have the same metadata at the same epoch.
func (w *World) sawView(n *Node, view core.View) {
	says := DescribeView(view)
	if before, known := w.Views[view.Epoch()]; !known {
		w.Views[view.Epoch()], w.Epoch = says, max(w.Epoch, view.Epoch())
		w.Note("metadata"+says, int64(view.Epoch()))
		if w.OnView != nil {
			w.OnView()
		}
	} else if before != says {
		w.Fail("the metadata of epoch %d are%s on %v, and were%s", view.Epoch(), says, n, before)
	}
}

func DescribeView(view core.View) string {
	var b strings.Builder
	view.TopicsAfter("", func(t *core.Topic) bool {
		fmt.Fprintf(&b, " %s:", t.Name)
		for _, p := range t.Partitions {
			fmt.Fprintf(&b, " %d=%d@%d%v", p.ID, p.Leader, p.LeaderEpoch, p.Voters)
		}
		return true
	})
	return b.String()
}

// Describe returns each node's state and its view, as partition=leader@epoch[voters].
func (w *World) Describe() string {
	var b strings.Builder
	var newest core.View
	for _, n := range w.Nodes {
		fmt.Fprintf(&b, "%v is %v", n, n.State)
		if n.View != nil {
			fmt.Fprintf(&b, " at epoch %d", n.View.Epoch())
			if newest == nil || n.View.Epoch() > newest.Epoch() {
				newest = n.View
			}
		}
		b.WriteString("; ")
	}
	if newest != nil {
		b.WriteString(DescribeView(newest))
	}
	return b.String()
}

func (w *World) NewAddress() string {
	w.addresses++
	return fmt.Sprintf("host%d:9091", w.addresses)
}

// nodeAt returns the node of either cluster that has an address, or nil.
func (w *World) nodeAt(address string) *Node {
	for _, nodes := range [][]*Node{w.Nodes, w.Strangers} {
		for _, n := range nodes {
			if n.Address() == address {
				return n
			}
		}
	}
	return nil
}

// sawStranger checks that a stranger has not received this cluster's metadata.
func (w *World) sawStranger(s *Node, view core.View) {
	if slices.ContainsFunc(w.Nodes, func(n *Node) bool {
		return n.View != nil && len(n.View.Brokers()) > 0 && n.View.ClusterID() == view.ClusterID()
	}) {
		w.Fail("the stranger at %s has joined the cluster", s.Address())
	}
}

// CurrentView returns the metadata that the node gives to clients, or nil if it is down.
func (n *Node) CurrentView() core.View {
	if n.State != NodeUp {
		return nil
	}
	return n.Step.Views.Load()
}

func (w *World) NewestView() (newest core.View) {
	for _, n := range w.Nodes {
		if view := n.CurrentView(); view != nil && (newest == nil || view.Epoch() > newest.Epoch()) {
			newest = view
		}
	}
	return newest
}

// Settled checks that all nodes serve, and that their metrics report every replica in sync.
func (w *World) Settled() string {
	if problem := w.AllServe(); problem != "" || w.HasCutLink() {
		return problem
	}
	for _, n := range w.Nodes {
		if n.State != NodeUp {
			continue
		}
		for _, s := range n.Step.Snapshots() {
			if r := s.Replication; r.UnderReplicated+r.Leaderless+r.Suspects > 0 ||
				r.LagRecords > 0 {
				w.Sleep(200e6) // snapshots are expensive
				return fmt.Sprintf("the replicas of %v are %+v", n, r)
			}
		}
	}
	return ""
}
