package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// The world simulates leaders and replicas, as far as a controller can observe them. One step is
// 100 ms. Commands are applied to a real cluster.Metadata.

const stepTime = int64(100e6)

type world struct {
	*rand.Rand
	t     testing.TB
	now   int64
	m     *cluster.Metadata
	c     *Controller
	nodes []*member // indexed by node ID, starting at 1
	cut   map[[2]core.NodeID]bool

	late       []func() // delivered to the controller in the next step
	commands   []cluster.Command
	needless   int // leader assignments that replaced a healthy leader
	copiesTop  int
	replaces   int // commands that register a new data directory
	voters     []core.NodeID
	learners   []core.NodeID // of the metadata group
	stuck      bool          // the metadata group cannot change its members
	holdsUsage bool          // the test reports the usage itself
}

type member struct {
	id         core.NodeID
	up         bool
	ineligible bool
	leads      map[core.PartitionID]core.LeaderEpoch // the epochs that the node has opened
	last       map[core.PartitionID]core.Index       // the last index of each of its replicas
	asked      map[core.PartitionID]bool             // a leadership transfer was requested
}

func newWorld(t testing.TB, seed uint64, nodes int) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, cut: map[[2]core.NodeID]bool{},
		nodes: []*member{nil}}
	config := core.DefaultConfig(core.Machine{CPUs: 1, MemoryBytes: core.GiB})
	w.m = cluster.NewMetadata(cluster.Options{Defaults: config.TopicDefaults()})
	w.apply(&cluster.FeatureFinalize{Level: core.LevelFloor})
	for range nodes {
		w.join()
	}
	w.c, w.voters = New(1, &Peers{}, w.now), []core.NodeID{1}
	return w
}

func (w *world) join() *member {
	n := &member{id: core.NodeID(len(w.nodes)), up: true,
		leads: map[core.PartitionID]core.LeaderEpoch{}, last: map[core.PartitionID]core.Index{},
		asked: map[core.PartitionID]bool{}}
	w.nodes = append(w.nodes, n)
	w.apply(&cluster.NodeStart{Node: n.id, DirectoryID: [16]byte{byte(n.id)}, Start: 1,
		Level: core.LevelFloor, Shards: 1})
	return n
}

func (w *world) apply(c cluster.Command) cluster.Change {
	w.t.Helper()
	change, err := w.m.Apply(c)
	if err != nil {
		w.t.Fatalf("%T: %v", c, err)
	}
	return change
}

func (w *world) topic(name string, partitions uint32, replicas uint16) *core.Topic {
	w.t.Helper()
	var id core.TopicID
	copy(id[:], name)
	c, err := w.m.PlanCreate(&proto.CreateTopicRequest{Name: name, Partitions: partitions},
		id, cluster.Rules{Node: 1, ReplicasDefault: replicas})
	if err != nil {
		w.t.Fatal(err)
	}
	return w.apply(c).Topic
}

func (w *world) hears(a, b core.NodeID) bool {
	return w.nodes[a].up && w.nodes[b].up && !w.cut[[2]core.NodeID{b, a}]
}

func (w *world) majority(id core.NodeID, others []core.NodeID) bool {
	n := 0
	for _, o := range others {
		if o == id || w.hears(id, o) && w.hears(o, id) {
			n++
		}
	}
	return 2*n > len(others)
}

// serves reports whether a partition's assigned leader is up and has started leading in its epoch.
func (w *world) serves(id core.PartitionID, a *cluster.LeaderAssignment) bool {
	n := w.nodes[a.Leader]
	return n.up && n.leads[id] == a.Epoch
}

func (w *world) step() {
	w.now += stepTime
	for _, hear := range w.late {
		hear()
	}
	w.late = nil
	for _, c := range w.commands {
		if a, ok := c.(*cluster.PartitionsAssignLeaders); ok {
			w.judge(a)
		}
		if _, ok := c.(*cluster.NodeReplace); ok {
			w.replaces++
		}
		if _, err := w.m.Apply(c); err != nil {
			w.t.Fatalf("%T: %v", c, err)
		}
	}
	w.commands = nil
	w.c.peers.Advance(w.now)
	for _, n := range w.nodes[1:] {
		if n.up && w.hears(w.c.self, n.id) {
			var heard []core.NodeID
			for _, o := range w.nodes[1:] {
				if o != n && w.hears(n.id, o.id) {
					heard = append(heard, o.id)
				}
			}
			w.c.heartbeat(n.id, heard, w.now)
			if n.ineligible {
				w.c.HandleReports(n.id, []Report{{Kind: ReportIneligible}}, w.now)
			}
		}
	}
	if !w.holdsUsage {
		w.setUsage(func(core.PartitionID, *cluster.LeaderAssignment) uint32 { return 0 })
	}
	copies := map[core.NodeID]int{}
	w.m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
		w.live(id, *a)
		for _, t := range a.Target {
			if !slices.Contains(a.Voters, t) {
				copies[t]++
				w.copiesTop = max(w.copiesTop, copies[t])
			}
		}
		return true
	})
	if v, l := w.c.Members(w.now, w.m, w.voters, w.learners); !w.stuck {
		w.voters, w.learners = v, l
	}
	w.obey(w.c.Step(w.now, w.m))
}

// live simulates one step of a partition's replicas.
func (w *world) live(id core.PartitionID, a cluster.LeaderAssignment) {
	n := w.nodes[a.Leader]
	heard := n.up && w.hears(w.c.self, n.id)
	epoch := Epoch{Partition: id, Epoch: a.Epoch}
	reaches := n.up && w.majority(n.id, a.Voters) && w.majority(n.id, a.Base)
	switch leads := n.leads[id]; {
	case !n.up:
	case leads == a.Epoch && !reaches:
		n.leads[id] = -a.Epoch // a negative epoch means that the leader resigned
	case leads == -a.Epoch:
		if heard {
			w.late = append(w.late, func() { w.c.report(ReportResigned, epoch, 0) })
		}
	case leads != a.Epoch && reaches:
		n.leads[id] = a.Epoch
	case leads == a.Epoch:
		n.last[id]++
		for _, v := range a.Voters {
			if w.hears(v, n.id) && w.IntN(3) > 0 {
				w.nodes[v].last[id] = n.last[id]
			}
		}
		if heard && !a.Active {
			w.late = append(w.late, func() { w.c.report(ReportActive, epoch, 0) })
		}
		if heard && a.Target != nil && w.IntN(5) == 0 {
			for _, t := range a.Target {
				if !w.hears(t, n.id) {
					return
				}
				w.nodes[t].last[id] = n.last[id]
			}
			w.late = append(w.late, func() { w.c.report(ReportCaughtUp, epoch, 0) })
		}
	}
}

// judge counts the leader assignments that replace a healthy leader.
func (w *world) judge(c *cluster.PartitionsAssignLeaders) {
	for _, i := range c.Items {
		a, _ := w.m.LeaderAssignment(i.Partition)
		if w.serves(i.Partition, &a) && i.Voters == nil && !w.nodes[a.Leader].asked[i.Partition] {
			w.needless++
		}
	}
}

func (w *world) obey(o Actions) {
	w.commands = o.Commands
	c := w.c
	for _, q := range o.PositionRequests {
		n := w.nodes[q.Node]
		var list []Report
		for _, id := range q.Partitions {
			list = append(list, Report{Kind: ReportPosition, Partition: id, Index: n.last[id], Term: 1})
		}
		w.late = append(w.late, func() {
			if n.up {
				c.HandleReports(n.id, list, w.now)
			}
		})
	}
	for _, y := range o.Transfers {
		a, _ := w.m.LeaderAssignment(y.Partition)
		if w.serves(y.Partition, &a) && w.hears(y.To, a.Leader) {
			n := w.nodes[a.Leader]
			w.nodes[y.To].last[y.Partition] = n.last[y.Partition]
			n.asked[y.Partition] = true
			w.late = append(w.late, func() { c.report(ReportTransferReady, y.Epoch, y.To) })
		}
	}
}

func (n *member) end() {
	n.up = false
	for id := range n.leads {
		n.leads[id] = -max(n.leads[id], -n.leads[id])
	}
}

// until advances the simulation until the condition is true for every partition.
func (w *world) until(steps int, what string,
	holds func(*core.Topic, core.PartitionID, *cluster.LeaderAssignment) bool) {
	w.t.Helper()
	left := ""
	for range steps {
		left = ""
		w.m.LeaderAssignments(func(t *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
			if !holds(t, id, a) {
				left = fmt.Sprintf("partition %d of %s: %+v", id, t.Name, *a)
			}
			return left == ""
		})
		if left == "" {
			return
		}
		w.step()
	}
	w.t.Fatalf("not within %d steps: %s; %s", steps, what, left)
}

func (w *world) served(_ *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
	return w.serves(id, a) && a.Active
}

// heartbeat delivers a node's heartbeat. A node sends none to itself.
func (c *Controller) heartbeat(from core.NodeID, hears []core.NodeID, now int64) {
	if c.peers.Advance(now); from != c.self {
		c.peers.Heartbeat(c.self, from, hears)
	}
}

// report delivers a leader's report. It has no sender, so it doesn't count as a shard's sign of life.
func (c *Controller) report(kind ReportKind, e Epoch, transferee core.NodeID) {
	c.HandleReports(0, []Report{{Kind: kind, Partition: e.Partition, Epoch: e.Epoch, Node: transferee}}, 0)
}
