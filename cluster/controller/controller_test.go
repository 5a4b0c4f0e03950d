package controller

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/core"
)

var (
	firstSeed = flag.Uint64("controller.seed", 1, "of the first history")
	mostRuns  = flag.Uint64("controller.runs", 60, "how many histories")
)

// After any sequence of node and network faults, every partition has a leader and its target
// replicas, and the load is balanced.
func TestControllerHistories(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*mostRuns; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			w := newWorld(t, seed, 3+int(seed%3))
			w.topic("alone", 4, 1)
			w.topic("orders", 12, 3)
			for range 600 {
				w.step()
				w.fault()
			}
			clear(w.cut)
			for _, n := range w.nodes[1:] {
				n.up, n.ineligible = true, false
				w.apply(&cluster.NodeDrain{Node: n.id})
			}
			w.until(100, "every partition is led", w.served)
			w.until(2000, "every partition has its replicas",
				func(topic *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
					return w.served(topic, id, a) && a.Target == nil &&
						len(a.Voters) >= w.m.DesiredReplicas(topic)
				})
			w.until(2000, "leaders are spread",
				func(topic *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
					leads := map[core.NodeID]int{}
					for _, p := range topic.Partitions {
						leads[p.Leader]++
					}
					return !slices.ContainsFunc(a.Voters, func(id core.NodeID) bool {
						return leads[a.Leader]-leads[id] > 1
					})
				})
			if w.copiesTop > copiesMax {
				t.Errorf("a node was to receive %d replicas at a time", w.copiesTop)
			}
		})
	}
}

func (w *world) fault() {
	n := w.nodes[1+w.IntN(len(w.nodes)-1)]
	other := w.nodes[1+w.IntN(len(w.nodes)-1)]
	switch w.IntN(150) {
	case 0:
		if n.end(); n.id == w.c.self {
			w.replaceController(other.id)
		} else if w.IntN(2) == 0 {
			w.c.peers.NodeExited(n.id)
		}
	case 1, 2:
		n.up = true
	case 3:
		w.cut[[2]core.NodeID{n.id, other.id}] = true
	case 4, 5:
		clear(w.cut)
	case 6:
		w.replaceController(n.id)
	case 7:
		w.apply(&cluster.NodeDrain{Node: n.id, Drain: w.IntN(2) == 0})
	case 8:
		n.ineligible = !n.ineligible
	}
}

func (w *world) replaceController(id core.NodeID) {
	w.nodes[id].up = true
	w.c, w.late, w.commands = New(id, &Peers{}, w.now), nil, nil
}

func steady(t *testing.T, nodes int) *world {
	w := newWorld(t, 1, nodes)
	w.topic("orders", 30, 3)
	w.until(50, "every partition is led", w.served)
	return w
}

func TestLeadersOfAStoppedNodeMoveImmediately(t *testing.T) {
	w := steady(t, 3)
	w.nodes[3].end()
	w.c.peers.NodeExited(3)
	more := map[core.PartitionID]core.NodeID{}
	w.m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
		if a.Leader == 3 {
			more[id] = 2
			w.nodes[1].last[id], w.nodes[2].last[id] = 100, 101
		}
		return true
	})
	w.until(8, "every partition is led", w.served)
	for id, want := range more {
		if a, _ := w.m.LeaderAssignment(id); a.Leader != want {
			t.Errorf("node %d leads partition %d, and %d had more", a.Leader, id, want)
		}
	}
	if w.needless > 0 {
		t.Errorf("%d leaders that did well were replaced", w.needless)
	}
}

// A new leader with an older log must copy the entries that it lacks. If those have been trimmed,
// it resigns without ever leading, and the replica with the newest log must be assigned instead.
func TestNewestLogLeadsWhenAnOlderOneCannotOpen(t *testing.T) {
	w := newWorld(t, 1, 3)
	id := w.topic("orders", 1, 3).Partitions[0].ID
	w.until(50, "the partition is led", w.served)
	a, _ := w.m.LeaderAssignment(id)
	newer, older := w.nodes[a.Leader], w.nodes[a.Leader%3+1]
	w.nodes[older.id%3+1].last[id], older.last[id], newer.last[id] = 0, 1, 100
	newer.end()
	newer.up, newer.ineligible = true, true
	w.until(50, "the newest log leads",
		func(_ *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
			for _, c := range w.commands {
				if c, ok := c.(*cluster.PartitionsAssignLeaders); ok {
					older.leads[id] = -c.Items[0].Epoch
				}
			}
			return a.Leader == newer.id && w.serves(id, a)
		})
}

// A move can take the vote from the only replica that has the newest log. If the new voters can't copy
// its entries, it must lead again, and the move must still finish.
func TestAMoveResumesFromTheOldReplicaWhenNoVoterCanOpen(t *testing.T) {
	w := newWorld(t, 1, 3)
	id := w.topic("orders", 1, 1).Partitions[0].ID
	w.until(50, "the partition is led", w.served)
	a, _ := w.m.LeaderAssignment(id)
	old := w.nodes[a.Leader]
	target := slices.DeleteFunc([]core.NodeID{1, 2, 3}, func(node core.NodeID) bool { return node == old.id })
	old.last[id] = 100
	w.apply(&cluster.PartitionsAssignLeaders{Items: []cluster.LeaderChange{
		{Partition: id, Epoch: a.Epoch + 1, Leader: target[0], Voters: target}}})
	w.nodes[target[0]].leads[id] = -(a.Epoch + 1)
	w.until(200, "the move has finished", func(topic *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
		for _, c := range w.commands {
			if c, ok := c.(*cluster.PartitionsAssignLeaders); ok && w.nodes[c.Items[0].Leader].last[id] < 100 {
				w.nodes[c.Items[0].Leader].leads[id] = -c.Items[0].Epoch // the entries that it lacks are trimmed
			}
		}
		return w.served(topic, id, a) && slices.Equal(a.Voters, target)
	})
}

func TestControllerWaitsForASilentNode(t *testing.T) {
	w := steady(t, 3)
	w.nodes[3].end()
	led := w.m.Node(3).Leaders
	for range int64(nodeTimeout)/stepTime - 2 {
		w.step()
	}
	if w.m.Node(3).Leaders != led {
		t.Error("a node that was silent for less than it may has lost its partitions")
	}
	w.until(10, "every partition is led", w.served)
}

// A new controller has not received any heartbeats yet, and must not treat the nodes as dead.
func TestNewControllerWaits(t *testing.T) {
	w := steady(t, 3)
	c := New(2, &Peers{}, w.now)
	for now := w.now; now < w.now+int64(nodeTimeout); now += stepTime {
		c.heartbeat(1, []core.NodeID{2}, now)
		c.heartbeat(2, []core.NodeID{1}, now)
		if o := c.Step(now, w.m); len(o.Commands)+len(o.PositionRequests)+len(o.Transfers) > 0 {
			t.Fatalf("before node 3 could speak it wants %+v", o)
		}
	}
	epoch := w.m.Epoch()
	for id := range 3 {
		w.replaceController(core.NodeID(id + 1))
		for range 20 {
			w.step()
		}
	}
	if w.m.Epoch() != epoch {
		t.Error("metadata have changed, and nothing had happened")
	}
}

// The controller can reach the leader, but the leader reports that it has lost its followers.
func TestLeaderWithoutFollowersIsReplaced(t *testing.T) {
	w := steady(t, 4)
	w.leadBy(3)
	w.cut[[2]core.NodeID{2, 3}], w.cut[[2]core.NodeID{4, 3}] = true, true
	w.m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, _ *cluster.LeaderAssignment) bool {
		w.nodes[3].last[id] = 1000 // node 3 has the longest log
		return true
	})
	w.step()
	w.until(30, "every partition is led", w.served)
	w.m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
		if a.Leader == 3 && !slices.Contains(a.Voters, 1) {
			t.Errorf("partition %d is led by the node that is cut off", id)
		}
		return true
	})
}

func TestLeadershipReturnsGradually(t *testing.T) {
	w := steady(t, 3)
	w.nodes[3].end()
	w.c.peers.NodeExited(3)
	w.until(10, "every partition is led", w.served)
	w.nodes[3].up = true
	for range int64(healthyAfter)/stepTime - 5 {
		w.step()
	}
	if n := w.m.Node(3).Leaders; n != 0 {
		t.Errorf("the node leads %d partitions before it has lived for %v", n, healthyAfter)
	}
	w.until(100, "leaders are spread",
		func(*core.Topic, core.PartitionID, *cluster.LeaderAssignment) bool {
			return w.m.Node(3).Leaders >= 8
		})
	if w.needless > 0 {
		t.Errorf("%d leaders were replaced without being asked", w.needless)
	}
}

// A node that restarted recently gets no leaderships yet, even while one that restarted earlier
// does.
func TestRecentlyRestartedNodeGetsNoLeaders(t *testing.T) {
	w := steady(t, 4)
	restart := func(id core.NodeID) {
		w.nodes[id].end()
		w.c.peers.NodeExited(id)
		w.until(10, "every partition is led", w.served)
		w.nodes[id].up = true
	}
	restart(3)
	for range int64(healthyAfter)/stepTime - 50 {
		w.step()
	}
	restart(4)
	w.leadBy(1)
	for range 200 {
		w.step()
	}
	if w.m.Node(1).Leaders > 15 || w.m.Node(4).Leaders > 0 {
		t.Errorf("node 1 leads %d, and node 4, which has just come back, %d",
			w.m.Node(1).Leaders, w.m.Node(4).Leaders)
	}
}

// leadBy makes a node the leader of every partition that it can lead.
func (w *world) leadBy(node core.NodeID) {
	c := &cluster.PartitionsAssignLeaders{}
	w.m.LeaderAssignments(func(_ *core.Topic, id core.PartitionID, a *cluster.LeaderAssignment) bool {
		if slices.Contains(a.Voters, node) {
			c.Items = append(c.Items, cluster.LeaderChange{Partition: id, Epoch: a.Epoch + 1,
				Leader: node})
		}
		return true
	})
	w.apply(c)
	w.until(10, "every partition is led", w.served)
}

// A leader's report from another epoch is ignored, because it may refer to other replicas.
func TestReportsFromAnotherEpochAreIgnored(t *testing.T) {
	w := steady(t, 4)
	var id core.PartitionID
	w.m.LeaderAssignments(func(_ *core.Topic, at core.PartitionID, a *cluster.LeaderAssignment) bool {
		id = at
		return !slices.Equal(a.Voters, []core.NodeID{1, 2, 3})
	})
	w.apply(&cluster.PartitionsAssignLeaders{Items: []cluster.LeaderChange{{Partition: id, Epoch: 7,
		Leader: 1}}})
	w.apply(&cluster.PartitionsPlan{Items: []cluster.Plan{
		{Partition: id, Target: []core.NodeID{1, 2, 4}}}})
	for epoch, takes := range map[core.LeaderEpoch]bool{6: false, 7: true, 8: false} {
		at := Epoch{Partition: id, Epoch: epoch}
		w.c.report(ReportCaughtUp, at, 0)
		filled := w.c.Step(w.now, w.m).Commands
		w.c.report(ReportTransferReady, at, 2)
		yielded := w.c.Step(w.now, w.m).Commands
		if len(filled) > 0 != takes || len(yielded) > 0 != takes {
			t.Errorf("words of epoch %d, while 7 holds: %v, %v", epoch, filled, yielded)
		}
	}
}

// An operator lowers the replication factor, and then chooses the remaining replica. That second
// command is still in the log when the controller would plan the same partition.
func TestPlanDoesNotOverwriteAPendingMove(t *testing.T) {
	w := newWorld(t, 1, 3)
	topic := w.topic("orders", 1, 3)
	w.until(10, "every partition is led", w.served)
	w.apply(&cluster.FactorSet{Topic: topic.ID, Replicas: 1})
	chosen := []core.NodeID{topic.Partitions[0].Leader%3 + 1}
	w.c.CommandsPending = true
	for range 2 * int64(maintenanceInterval) / stepTime {
		if w.step(); len(w.commands) > 0 {
			t.Fatalf("while the move is pending, the controller proposes %+v", w.commands[0])
		}
	}
	w.apply(&cluster.PartitionsPlan{Items: []cluster.Plan{{Partition: topic.Partitions[0].ID, Target: chosen}}})
	w.c.CommandsPending = false
	w.until(100, "the operator's move is done", func(_ *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
		return slices.Equal(a.Voters, chosen)
	})

	// Commands that never stop coming only delay the controller's plans.
	w.c.CommandsPending = true
	w.apply(&cluster.FactorSet{Topic: topic.ID, Replicas: 3})
	w.until(200, "the replicas are added", func(_ *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
		return len(a.Voters) == 3
	})
}

func TestNodeDrainCompletes(t *testing.T) {
	w := steady(t, 4)
	w.apply(&cluster.NodeDrain{Node: 2, Drain: true})
	w.until(2000, "node 2 has nothing",
		func(*core.Topic, core.PartitionID, *cluster.LeaderAssignment) bool {
			return w.m.Node(2).Replicas == 0
		})
	w.apply(&cluster.NodeRemove{Node: 2})
}

func TestDecommissionedVoterIsRemoved(t *testing.T) {
	w := newWorld(t, 1, 4)
	w.topic("orders", 400, 3)
	w.until(10, "every partition is led", w.served)
	w.apply(&cluster.NodeDecommission{Node: 2})
	w.until(2000, "node 2 is gone",
		func(_ *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
			return w.m.Node(2) == nil && len(a.Voters) == 3
		})
	if fmt.Sprint(w.voters) != "[1 3 4]" || w.copiesTop > copiesMax {
		t.Errorf("voters %v, %d copies at a time", w.voters, w.copiesTop)
	}
}

// A groups topic created on a single node gains replicas as nodes join, to survive a node failure.
func TestGroupsGetReplicasAsNodesJoin(t *testing.T) {
	w := newWorld(t, 1, 1)
	c, err := w.m.PlanGroups(core.TopicID{1}, cluster.Rules{Node: 1, ReplicasDefault: 1})
	if err != nil {
		t.Fatal(err)
	}
	w.apply(c)
	w.until(10, "every partition is led", w.served)
	for nodes := 2; nodes <= 4; nodes++ {
		w.join()
		w.until(1000, "replicas", func(_ *core.Topic, _ core.PartitionID,
			a *cluster.LeaderAssignment) bool {
			return len(a.Voters) == min(nodes, 3) && a.Active
		})
	}
}

func TestReplacedNodeIsRefilled(t *testing.T) {
	w := steady(t, 3)
	w.nodes[2].end()
	fresh := [16]byte{77}
	w.apply(&cluster.NodeReplace{Node: 2, DirectoryID: fresh})
	for range 200 {
		if w.m.Node(2).DirectoryID == fresh {
			break
		}
		w.step()
	}
	if votes := w.m.Node(2); votes.DirectoryID != fresh || votes.Replicas > copiesMax {
		t.Fatalf("the new folder is not bound, or counts already: %+v", votes)
	}
	if w.replaces != 1 {
		t.Errorf("%d commands were written for one folder", w.replaces)
	}
	w.nodes[2].up = true
	w.until(2000, "replicas", func(_ *core.Topic, _ core.PartitionID, a *cluster.LeaderAssignment) bool {
		return len(a.Voters) == 3 && a.Active
	})
}

func TestMembersOfTheMetadataGroup(t *testing.T) {
	w := newWorld(t, 1, 1)
	expect := func(when, want string) {
		t.Helper()
		if got := fmt.Sprint(w.voters, w.learners); got != want {
			t.Errorf("%s: %s, want %s", when, got, want)
		}
	}
	pass := func(d int64) {
		for range d / stepTime {
			w.step()
		}
	}
	for nodes, want := range []string{"[1] []", "[1] [2]", "[1 2 3] []", "[1 2 3] [4]",
		"[1 2 3 4 5] []", "[1 2 3 4 5] [6]", "[1 2 3 4 5] [6 7]"} {
		if nodes > 0 {
			w.join()
		}
		w.step()
		expect(fmt.Sprint(nodes+1, " nodes"), want)
	}
	w.nodes[2].end()
	pass(2 * int64(nodeTimeout))
	expect("while node 2 restarts", "[1 2 3 4 5] [6 7]")
	pass(int64(healthyAfter))
	expect("long after node 2 has ended", "[1 3 4 5 6] [2 7]")
	w.apply(&cluster.NodeDrain{Node: 1, Drain: true})
	pass(stepTime)
	expect("while node 1 is drained", "[3 4 5 6 7] [1 2]")
	w.apply(&cluster.NodeReplace{Node: 3, DirectoryID: [16]byte{77}})
	w.stuck = true
	pass(int64(5 * maintenanceInterval))
	if w.m.Node(3).DirectoryID == [16]byte{77} {
		t.Error("the folder is bound while the group knows the former one")
	}
	w.stuck = false
	pass(stepTime)
	expect("while the folder of node 3 is replaced", "[4 5 6 7] [1 2]")
}

func TestVotersSpreadOverRacks(t *testing.T) {
	w := steady(t, 3)
	w.join()
	for i, rack := range []string{"a", "a", "b", "c"} {
		n := w.m.Node(core.NodeID(i + 1))
		w.apply(&cluster.NodeStart{Node: n.ID, DirectoryID: n.DirectoryID, Start: n.Start + 1,
			Level: n.Level, ReplicasMax: n.ReplicasMax, Rack: rack})
	}
	for range 3 {
		w.step()
		if got, want := fmt.Sprint(w.voters, w.learners), "[1 3 4] [2]"; got != want {
			t.Errorf("voters and learners are %s, want %s", got, want)
		}
	}
}

// A metadata voter whose disk is replaced loses its vote, even if no other node can take its place.
// It rejoins as a learner.
func TestReplacedVoterStartsAsALearner(t *testing.T) {
	w := steady(t, 3)
	w.nodes[3].end()
	w.apply(&cluster.NodeReplace{Node: 3, DirectoryID: [16]byte{77}})
	w.step()
	if fmt.Sprint(w.voters, w.learners) != "[1 2] []" {
		t.Fatalf("voters %v, learners %v", w.voters, w.learners)
	}
	for range 100 {
		w.step()
	}
	if w.m.Node(3).DirectoryID != [16]byte{77} || fmt.Sprint(w.learners) != "[3]" {
		t.Errorf("learners %v with the folder %x", w.learners, w.m.Node(3).DirectoryID)
	}
	w.nodes[3].up = true
	w.step()
	w.step()
	if fmt.Sprint(w.voters) != "[1 2 3]" {
		t.Errorf("voters %v", w.voters)
	}
}

func TestFollowerWithMissingRecordsGetsTheLeadership(t *testing.T) {
	w := steady(t, 3)
	id := w.m.View().TopicByName("orders").Partitions[0].ID
	a, _ := w.m.LeaderAssignment(id)
	follower := a.Voters[slices.IndexFunc(a.Voters, func(n core.NodeID) bool { return n != a.Leader })]
	for _, epoch := range []core.LeaderEpoch{a.Epoch - 1, a.Epoch} {
		w.c.HandleReports(follower, []Report{{Kind: ReportHasMissing, Partition: id, Epoch: epoch}}, w.now)
		ordered := slices.Contains(w.c.Step(w.now, w.m).Transfers, Transfer{Epoch{Partition: id, Epoch: epoch}, follower})
		if ordered != (epoch == a.Epoch) {
			t.Errorf("in epoch %d, a report from epoch %d causes a transfer: %t", a.Epoch, epoch, ordered)
		}
	}
}
