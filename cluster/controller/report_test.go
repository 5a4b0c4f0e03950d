package controller

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

func FuzzReports(f *testing.F) {
	whole := Report{Kind: ReportPosition, Partition: 17, Epoch: 3, Node: 2, Term: 1, Index: 1 << 40,
		Suspect: true, LeadsOrOpens: true}
	if got, err := ParseReports(whole.Append(nil)); err != nil || !slices.Equal(got, []Report{whole}) {
		f.Fatalf("%+v is read as %+v, %v", whole, got, err)
	}
	f.Add(whole.Append(Report{Kind: ReportIneligible}.Append(nil)))
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, b []byte) {
		reports, err := ParseReports(b)
		if (err == nil) != (len(b) == len(reports)*reportBytes) {
			t.Fatalf("%d bytes are %d notes, %v", len(b), len(reports), err)
		}
		w := newWorld(t, 1, 3)
		w.topic("orders", 3, 3)
		w.c.HandleReports(2, reports, w.now)
		w.step()
	})
}

// A node that is shutting down or has a full disk gives up all of its leaderships at once.
func TestIneligibleNodeIsEvacuated(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.topic("orders", 300, 3)
	w.until(10, "every partition is led", w.served)
	for range 5 {
		w.c.HandleReports(2, []Report{{Kind: ReportIneligible}}, w.now)
		w.step()
	}
	for id, want := range map[core.NodeID]int{1: 150, 2: 0, 3: 150} {
		if got := w.m.Node(id).Leaders; got != want {
			t.Errorf("node %d leads %d partitions, want %d", id, got, want)
		}
	}
}

func TestNodeWithAWrongClockKeepsReplicasButDoesNotLead(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.topic("orders", 30, 3)
	w.until(10, "every partition is led", w.served)
	for range 5 {
		w.c.HandleReports(2, []Report{{Kind: ReportClockSkewed}}, w.now)
		w.step()
	}
	if leaders := w.m.Node(2).Leaders; leaders != 0 || !w.c.fit(2, w.now) {
		t.Errorf("node 2 leads %d partitions, and can be given replicas: %v; want 0 and true", leaders,
			w.c.fit(2, w.now))
	}
}

// If an epoch does not become active in time, another leader is assigned, unless the current one
// reports that it is waiting for the other replicas.
func TestOverdueEpoch(t *testing.T) {
	for _, inOffice := range []bool{false, true} {
		w := newWorld(t, 1, 3)
		p := w.topic("orders", 1, 3).Partitions[0]
		var commands []cluster.Command
		for now := int64(0); now < 3*int64(activationTimeout) && commands == nil; now += stepTime {
			for _, node := range p.Voters {
				w.c.heartbeat(node, p.Voters, now)
			}
			orders := w.c.Step(now, w.m)
			commands = orders.Commands
			for _, q := range orders.PositionRequests {
				w.c.HandleReports(q.Node, []Report{{Kind: ReportPosition, Partition: p.ID, Epoch: p.LeaderEpoch,
					LeadsOrOpens: inOffice && q.Node == p.Leader}}, now)
			}
		}
		for _, c := range commands {
			w.apply(c)
		}
		if a, _ := w.m.LeaderAssignment(p.ID); (a.Leader == p.Leader) != inOffice {
			t.Errorf("node %d is in office: %v; node %d leads", p.Leader, inOffice, a.Leader)
		}
	}
}

func TestSlowNodeLeadsOnlyIfNoOtherNodeCan(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.topic("orders", 30, 3)
	w.until(10, "every partition is led", w.served)
	w.c.Demoted = []core.NodeID{2}
	w.until(10, "the slow node leads nothing", func(_ *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
		return a.Leader != 2
	})
	w.apply(&cluster.BalanceSet{On: true})
	for range 50 {
		if w.step(); w.m.Node(2).Leaders > 0 {
			t.Fatal("balancing gave leaders to the slow node")
		}
	}
	w.nodes[1].ineligible, w.nodes[3].ineligible = true, true
	w.until(10, "the slow node leads everything", func(_ *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
		return a.Leader == 2
	})
}
