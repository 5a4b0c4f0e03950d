package controller

import (
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

const healthySteps = int(int64(healthyAfter) / stepTime)

// newRackedWorld has one node for each letter, which is its rack, and a topic with three replicas. No balancing is due.
func newRackedWorld(t *testing.T, racks, preferred string, partitions uint32) *world {
	w := newWorld(t, 1, len(racks))
	for i, n := range w.m.Nodes() {
		w.apply(&cluster.NodeStart{Node: n.ID, DirectoryID: n.DirectoryID, Start: 2, Level: core.LevelFloor, Shards: 1,
			Rack: racks[i : i+1]})
	}
	w.apply(cluster.PlanDefaults(w.m.Defaults()))
	w.apply(&cluster.LeaderRacksSet{Racks: preferred})
	w.topic("orders", partitions, 3)
	w.reportUsage(func(core.PartitionID, *cluster.LeaderAssignment) uint32 { return 0 })
	w.runSteps(healthySteps + 50)
	return w
}

func (w *world) awaitLeaders(steps int, leaders ...core.NodeID) {
	w.t.Helper()
	w.until(steps, fmt.Sprint("the leaders are on ", leaders), func(_ *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
		return a.Active && slices.Contains(leaders, a.Leader)
	})
}

func (w *world) preferRacks(racks string) {
	w.apply(&cluster.TopicAlter{Topic: w.m.View().TopicByName("orders").ID, Set: []cluster.Setting{{Key: "leader.racks", Value: racks}}})
}

func TestLeadersFollowTheirRackThroughADrain(t *testing.T) {
	w := newRackedWorld(t, "abcc", "", 12)
	w.preferRacks("c")
	w.awaitLeaders(50, 3, 4)
	w.runSteps(50)
	w.apply(&cluster.NodeDrain{Node: 4, Drain: true})
	w.awaitLeaders(200, 3)
}

func TestAStoppingNodeHandsOverWithinThePreferredRacks(t *testing.T) {
	w := newRackedWorld(t, "abc", "b,c", 12)
	w.nodes[3].ineligible = true
	w.awaitLeaders(10, 2)
}

func TestAnUnreachableFollowerDelaysAStopByOneRound(t *testing.T) {
	for _, preferred := range []string{"b,c", ""} {
		w := newRackedWorld(t, "abc", preferred, 96)
		w.nodes[3].ineligible, w.cut[[2]core.NodeID{3, 2}] = true, true
		w.awaitLeaders(10, 1, 2) // a round takes 3 steps, and a transfer takes 7
	}
}

func TestALaterEvacuationStartsWithThePreferredRacksAgain(t *testing.T) {
	w := newRackedWorld(t, "abc", "b,c", 2)
	for evacuation := 1; evacuation <= 2; evacuation++ {
		w.c.Demoted = []core.NodeID{3}
		transfers := w.c.Step(w.now, w.m).Transfers // never delivered, so the epoch stays the same
		if len(transfers) != 1 || transfers[0].To != 2 {
			t.Fatalf("evacuation %d starts with %+v, want one transfer to node 2", evacuation, transfers)
		}
		w.c.Demoted = nil
		w.runSteps(10)
	}
}

func TestLeadersReturnOnlyToAHealthyNode(t *testing.T) {
	w := newRackedWorld(t, "abc", "c", 12)
	for range 3 {
		w.nodes[3].end()
		w.runSteps(100)
		w.nodes[3].up = true
		for range healthySteps / 2 {
			w.awaitLeaders(1, 1, 2)
			w.step()
		}
	}
	w.c = New(1, &Peers{}, w.now)
	w.awaitLeaders(healthySteps+50, 3)
}

func TestLeadersReachTheOtherPreferredRackAfterACrash(t *testing.T) {
	w := newRackedWorld(t, "abc", "b,c", 12)
	w.nodes[3].end()
	w.awaitLeaders(healthySteps+100, 2)
}

func TestATransferredLeaderReturnsToItsRack(t *testing.T) {
	w := newRackedWorld(t, "abc", "c", 1)
	p := w.m.View().TopicByName("orders").Partitions[0]
	w.c.report(ReportTransferReady, Epoch{Partition: p.ID, Epoch: p.LeaderEpoch}, 1)
	w.awaitLeaders(10, 1)
	w.awaitLeaders(healthySteps+50, 3)
}

func TestNewDefaultRacksDoNotWaitForOtherPartitionsCopies(t *testing.T) {
	w := newRackedWorld(t, "abc", "a", 12)
	stuck := w.topic("single", 1, 1).Partitions[0].ID
	w.runSteps(10)
	w.apply(&cluster.LeaderRacksSet{Racks: "c"})
	for range 50 {
		for _, deliver := range w.late {
			deliver()
		}
		w.late, w.c.caughtUp = nil, nil // no copy finishes
		w.step()
	}
	if a, _ := w.m.LeaderAssignment(stuck); a.Target == nil || w.m.Node(3).Leaders != 12 {
		t.Errorf("node 3 leads %d partitions during the copy to %v, want 12 during a copy", w.m.Node(3).Leaders, a.Target)
	}
}

func TestTransfersToAPreferredRackArePaced(t *testing.T) {
	w := newRackedWorld(t, "abc", "a", transfersMax+10)
	w.preferRacks("c")
	for range 50 {
		before := w.m.Node(3).Leaders
		if w.step(); w.m.Node(3).Leaders-before > transfersMax {
			t.Fatalf("%d leaders moved at once, want at most %d", w.m.Node(3).Leaders-before, transfersMax)
		}
	}
	w.awaitLeaders(1, 3)
}

func TestADryRunPredictsEachNodesLeaders(t *testing.T) {
	for _, racks := range []string{"abc", "abcd", "abcde"} {
		w := newRackedWorld(t, racks, "c", 12)
		w.topic("single", 6, 1)
		w.runSteps(20)
		command, predicted := &cluster.LeaderRacksSet{Racks: "a,b"}, map[core.NodeID]int{}
		for _, move := range w.m.Forecast(command, cluster.Rules{}.Conditions()).Moves {
			predicted[move.Transferee]++
		}
		w.apply(command)
		w.runSteps(300)
		for _, n := range w.m.Nodes()[:2] {
			if predicted[n.ID] != 9 || n.Leaders != 9 {
				t.Errorf("racks %s: node %d gets %d leaders in the dry run and %d in fact, want 9", racks, n.ID, predicted[n.ID], n.Leaders)
			}
		}
	}
}
