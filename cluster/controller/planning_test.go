package controller

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

// heldWorkers runs jobs only when a test asks for it.
type heldWorkers []core.Job

func (h *heldWorkers) Submit(j core.Job) bool {
	*h = append(*h, j)
	return true
}

func (h *heldWorkers) finish() {
	for _, j := range *h {
		j.Run()
		j.Done()
	}
	*h = nil
}

func (w *world) runSteps(steps int) {
	for range steps {
		w.step()
	}
}

// reportUsage makes all nodes report their replicas with the given write rates.
func (w *world) reportUsage(rate func(core.PartitionID, *cluster.LeaderAssignment) uint32) {
	w.holdsUsage = true
	w.setUsage(rate)
}

func (w *world) setUsage(rate func(core.PartitionID, *cluster.LeaderAssignment) uint32) {
	w.c.Usage = cluster.Usage{}
	for _, n := range w.m.Nodes() {
		s := &cluster.ShardUsage{DirectoryID: n.DirectoryID}
		w.m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
			if slices.Contains(a.Voters, n.ID) {
				s.Replicas = append(s.Replicas, cluster.ReplicaUsage{Partition: id, WriteRate: rate(id, a)})
			}
			return true
		})
		w.c.Usage[n.ID] = []*cluster.ShardUsage{s}
	}
}

func TestALatePlanDoesNotOverrideAnOperator(t *testing.T) {
	for _, undrain := range []bool{false, true} {
		w, workers := newWorld(t, 1, 3), &heldWorkers{}
		id := w.topic("t", 1, 1).Partitions[0].ID
		w.until(50, "the partition is served", w.served)
		w.c.Workers = workers
		w.apply(&cluster.NodeDrain{Node: 1, Drain: true})
		if w.runSteps(30); len(*workers) != 1 || !w.m.Stable() {
			t.Fatalf("want one job and no move before it ends, got %d jobs", len(*workers))
		}
		if undrain {
			w.apply(&cluster.NodeDrain{Node: 1})
		} else {
			w.apply(&cluster.PartitionsPlan{Items: []cluster.Plan{{Partition: id, Target: []core.NodeID{3}}}})
		}
		workers.finish()
		if w.step(); len(w.commands) > 0 {
			t.Errorf("the outdated plan led to %+v", w.commands[0])
		}
	}
}

// crowdedWorkers rejects jobs while another periodic job fills the queue.
type crowdedWorkers struct {
	heldWorkers
	full     bool
	rejected int
}

func (c *crowdedWorkers) Submit(j core.Job) bool {
	if c.full {
		c.rejected++
		return false
	}
	return c.heldWorkers.Submit(j)
}

func TestReplicasMoveAlthoughTheWorkersAreBusyWheneverPlanningIsDue(t *testing.T) {
	w, workers := newWorld(t, 1, 3), &crowdedWorkers{full: true}
	w.topic("t", 1, 1)
	w.until(50, "the partition is served", w.served)
	w.c.Workers = workers
	w.apply(&cluster.NodeDrain{Node: 1, Drain: true})
	for range 200 {
		before := workers.rejected
		w.step()
		workers.finish()
		workers.full = workers.rejected == before // there is room only in the step after a rejection
	}
	if left := w.m.Node(1).Replicas; left > 0 || workers.rejected == 0 {
		t.Errorf("the drained node has %d replicas after %d rejected jobs, want none after at least one", left, workers.rejected)
	}
}

func TestBalancingWaitsForReportsAndEndsAlthoughTrafficShifts(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.topic("t", 24, 2)
	w.until(50, "the partitions are served", w.served)
	w.join()
	w.holdsUsage, w.c.Usage = true, nil
	if w.runSteps(50); w.m.Node(4).Replicas > 0 || !w.m.Balancing() {
		t.Fatal("balancing did not wait for the reports")
	}
	for range 300 {
		hot := core.NodeID(1 + w.IntN(3))
		w.reportUsage(func(_ core.PartitionID, a *cluster.LeaderAssignment) uint32 {
			if a.Leader == hot {
				return 50e6
			}
			return 1e6
		})
		w.step()
	}
	if w.m.Node(4).Replicas == 0 || w.m.Balancing() {
		t.Errorf("want balancing to have ended with replicas on the new node: %+v", w.m.Nodes())
	}
}

func TestANodeInMaintenanceLeadsOnlyAsALastResort(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.topic("t", 9, 3)
	w.until(50, "the partitions are served", w.served)
	w.apply(&cluster.NodeMaintenance{Node: 1, On: true})
	w.apply(&cluster.NodeMaintenance{Node: 2, On: true})
	if w.runSteps(700); w.m.Node(3).Leaders != 9 {
		t.Fatalf("want all leaders on node 3: %+v", w.m.Nodes())
	}
	w.apply(&cluster.NodeMaintenance{Node: 2})
	if w.runSteps(700); w.m.Node(2).Leaders < 4 {
		t.Fatalf("want leaders back on node 2: %+v", w.m.Nodes())
	}
	w.apply(&cluster.NodeMaintenance{Node: 2, On: true})
	w.nodes[3].end()
	w.until(50, "the nodes in maintenance take over", w.served)
}

func TestADrainedNodeTakesOverOnlyAsALastResort(t *testing.T) {
	for name, demote := range map[string]func(*world, core.NodeID){
		"in maintenance": func(w *world, id core.NodeID) { w.apply(&cluster.NodeMaintenance{Node: id, On: true}) },
		"slow":           func(w *world, id core.NodeID) { w.c.Demoted = append(w.c.Demoted, id) },
	} {
		w := newWorld(t, 1, 3)
		w.topic("t", 12, 3)
		w.until(50, "the partitions are served", w.served)
		w.apply(&cluster.NodeDrain{Node: 1, Drain: true})
		w.runSteps(50)
		demote(w, 2)
		for range 50 {
			if w.step(); w.m.Node(1).Leaders > 0 {
				t.Fatalf("the drained node got the leaders of a node that is %s: %+v", name, w.m.Nodes())
			}
		}
		if w.m.Node(3).Leaders != 12 {
			t.Fatalf("node 2 is %s, so want all leaders on node 3: %+v", name, w.m.Nodes())
		}
		demote(w, 3)
		if w.runSteps(50); w.m.Node(1).Leaders != 12 {
			t.Errorf("the other nodes are %s, so want all leaders on the drained node: %+v", name, w.m.Nodes())
		}
	}
}

// BenchmarkJoin plans the moves to a fourth node at 12,000 partitions. It also reports the part of that
// time that the controller's shard spends.
func BenchmarkJoin(b *testing.B) {
	w, workers := newWorld(b, 1, 3), &heldWorkers{}
	for i := range 120 {
		w.topic(fmt.Sprintf("t%03d", i), 100, 3)
	}
	w.until(50, "the partitions are served", w.served)
	w.join()
	w.reportUsage(func(id core.PartitionID, _ *cluster.LeaderAssignment) uint32 { return 1e6 / uint32(1+id%97) })
	w.c.Workers = workers
	w.step()
	var onShard time.Duration
	for b.Loop() {
		w.c.planning, w.c.maintenanceAt = nil, w.now-int64(maintenanceInterval)
		began := time.Now()
		w.c.Step(w.now, w.m)
		onShard += time.Since(began)
		workers.finish()
		began = time.Now()
		if len(w.c.Step(w.now, w.m).Commands) == 0 {
			b.Fatal("no move was started")
		}
		onShard += time.Since(began)
	}
	b.ReportMetric(float64(onShard)/float64(b.N), "shard-ns/op")
}

// A node's report that it is shutting down is still in effect right after a quick restart.
func TestAMoveIsCanceledOnlyIfItsNewNodeStaysUnfit(t *testing.T) {
	for _, staysUnfit := range []bool{false, true} {
		for delay := range int64(maintenanceInterval) / stepTime { // the move starts at every point between two plans
			w := newWorld(t, 1, 3)
			p := w.topic("orders", 1, 1).Partitions[0]
			w.until(10, "the partition has a leader", w.served)
			for range delay {
				w.step()
			}
			target := p.Leader%3 + 1
			w.c.HandleReports(target, []Report{{Kind: ReportIneligible}}, w.now)
			w.nodes[target].ineligible = staysUnfit
			w.apply(&cluster.PartitionsPlan{Items: []cluster.Plan{{Partition: p.ID, Target: []core.NodeID{target}}}})
			w.until(100, "the move ends", func(_ *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
				return a.Target == nil
			})
			if a, _ := w.m.LeaderAssignment(p.ID); slices.Contains(a.Voters, target) == staysUnfit {
				t.Errorf("a move to node %d (stays unfit: %v) left the partition on %v", target, staysUnfit, a.Voters)
			}
		}
	}
}
