package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

type fataler interface{ Fatal(...any) }

func applyAll(t fataler, m *Metadata, commands ...Command) {
	for _, c := range commands {
		if _, err := m.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
}

func nodeStart(id int, rack string) *NodeStart {
	return &NodeStart{Node: core.NodeID(id), DirectoryID: [16]byte{byte(id)}, Start: 2, Level: 9,
		Rack: rack}
}

// carryOut acts as the controller and the leaders until all replica moves are complete.
func carryOut(t fataler, m *Metadata, rules Rules) {
	for range 50 {
		moves := m.Moves(rules.Conditions()).Moves
		if len(moves) == 0 {
			moves = m.Pending(rules.Conditions()).Moves
		}
		if len(moves) == 0 {
			applyAll(t, m, &BalanceSet{})
			return
		}
		for _, move := range moves {
			next := LeaderChange{move.Partition(), max(move.Epoch, 0) + 1, move.Leader, move.To}
			if move.Transferee != 0 {
				next.Leader = move.Transferee
			} else if !slices.Contains(move.To, move.Leader) {
				next.Leader = move.To[0]
			}
			applyAll(t, m, &PartitionsPlan{[]Plan{{next.Partition, move.To}}},
				&PartitionsAssignLeaders{[]LeaderChange{next}},
				&PartitionsActive{[]Active{{next.Partition, next.Epoch}}})
		}
	}
	t.Fatal("the moves never end")
}

func down(nodes ...core.NodeID) Rules {
	return Rules{Node: 1, Down: func(n core.NodeID) bool { return slices.Contains(nodes, n) }}
}

func loads(m *Metadata) (text string) {
	for _, n := range m.Nodes() {
		text += fmt.Sprintf("%d/%d ", n.Leaders, n.Replicas)
	}
	return strings.TrimSpace(text)
}

// For any topics and racks, balancing terminates, keeps the replica count and spreads replicas
// across racks. Without racks, it spreads each topic evenly across the nodes.
func TestJoiningNodesGetTheirShare(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newTestCluster(t, 3)
		for i := range rapid.IntRange(1, 4).Draw(t, "topics") {
			createPlaced(t, m, fmt.Sprint("t", i), byte(i+1),
				rapid.Uint32Range(1, 20).Draw(t, "partitions"),
				rapid.Uint16Range(1, 3).Draw(t, "factor"))
		}
		nodes, racked := rapid.IntRange(4, 7).Draw(t, "nodes"), rapid.Bool().Draw(t, "racks")
		racks := map[string]bool{}
		for id := 1; id <= nodes; id++ {
			rack := fmt.Sprint(id)
			if racked {
				rack = rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "rack")
			}
			racks[rack] = true
			applyAll(t, m, nodeStart(id, rack))
		}
		carryOut(t, m, down())
		m.View().TopicsAfter("", func(topic *core.Topic) bool {
			counts := make([]int, nodes)
			for _, p := range topic.Partitions {
				used := map[string]bool{}
				for _, node := range p.Voters {
					counts[node-1]++
					used[m.Node(node).Rack] = true
				}
				if len(p.Voters) != topic.Replicas || len(used) != min(topic.Replicas, len(racks)) {
					t.Fatalf("%s: %v in racks %v", topic.Name, p.Voters, used)
				}
			}
			if !racked && slices.Max(counts)-slices.Min(counts) > 1 {
				t.Fatalf("%s is spread as %v", topic.Name, counts)
			}
			return true
		})
	})
}

func TestOperationsOfACluster(t *testing.T) {
	m := newTestCluster(t, 1)
	create, _ := m.PlanCreate(&proto.CreateTopicRequest{Name: "t", Partitions: 12}, topicID(1),
		down())
	applyAll(t, m, create)
	type request = proto.AlterClusterRequest
	move := func(to ...uint32) request {
		return request{Action: proto.ClusterActionMoveReplicas, Topic: "t", Replicas: to}
	}
	factor := func(n uint16) request {
		return request{Action: proto.ClusterActionSetFactor, Topic: "t", Factor: n}
	}
	for i, step := range []struct {
		join int
		ask  request
		down core.NodeID
		want string // leaders/replicas of each node, or part of the error text
	}{
		{ask: request{Action: proto.ClusterActionDecommission, NodeID: 1}, want: "the last node"},
		{join: 2, want: "6/6 6/6"}, // the automatic replication factor is 1
		{ask: request{Action: proto.ClusterActionReplace, NodeID: 2}, down: 2, want: "no majority"},
		{join: 3, want: "4/12 4/12 4/12"},
		{ask: request{Action: proto.ClusterActionDrain, NodeID: 3}, want: "6/12 6/12 0/12"},
		{ask: request{Action: proto.ClusterActionUndrain, NodeID: 3}, want: "4/12 4/12 4/12"},
		{ask: request{Action: proto.ClusterActionDecommission, NodeID: 3},
			want: "add a node first"},
		{ask: request{Action: proto.ClusterActionReplace, NodeID: 3}, want: "node 3 is up"},
		{ask: factor(4), want: "must be 1 to 3"},
		{ask: move(1, 2), want: "list one node per replica"},
		{ask: move(1, 2, 2), want: "twice"},
		{ask: move(1, 2, 4), want: "no node with ID 4"},
		{ask: request{Action: 99}, want: "action 99"},
		{ask: request{Action: proto.ClusterActionFinalizeLevel, Level: 1}, want: "must be from 2"},
		{ask: factor(1), want: "4/4 4/4 4/4"},
		{join: 4, want: "3/3 3/3 3/3 3/3"},
		{ask: factor(3), down: 4, want: "/3"}, // a node that is down gets no replicas
		{ask: request{Action: proto.ClusterActionDecommission, NodeID: 4}, down: 4,
			want: "/12 0/0"},
	} {
		rules, got := down(step.down), ""
		if step.join > 0 {
			applyAll(t, m, nodeStart(step.join, ""))
		} else if commands, _, err := m.PlanOperation(&step.ask, rules); err != nil {
			got = err.Text
		} else {
			applyAll(t, m, commands...)
		}
		if carryOut(t, m, rules); got == "" {
			got = loads(m)
		}
		if !strings.Contains(got, step.want) {
			t.Fatalf("step %d: %s; want %s", i, got, step.want)
		}
	}
}

func TestAbandonedDirectoryCannotRejoin(t *testing.T) {
	m := newTestCluster(t, 3)
	applyAll(t, m, &NodeRemove{3}, &NodeReplace{2, NextDirectory, false},
		&NodeReplace{2, NextDirectory, true})
	if err := m.Restore(m.AppendSnapshot(nil)); err != nil {
		t.Fatal(err)
	}
	for id := 2; id <= 3; id++ {
		start := nodeStart(id, "")
		if _, err := m.Apply(start); err == nil {
			t.Errorf("node %d is taken with its former folder", id)
		}
		start.DirectoryID[1]++
		if applyAll(t, m, start); m.Node(start.Node).IsLeaving() {
			t.Errorf("node %d takes nothing with a new folder", id)
		}
	}
}

func TestNodeThatIsDownGetsOnlyWhatOthersCannotTake(t *testing.T) {
	for replicas, want := range map[uint16]string{1: "3/3 3/3 0/0", 3: "3/6 3/6 0/6"} {
		m := newTestCluster(t, 3)
		c, _ := m.PlanCreate(&proto.CreateTopicRequest{Name: "t", Partitions: 6,
			Replicas: replicas},
			topicID(1), down(3))
		if applyAll(t, m, c); loads(m) != want {
			t.Errorf("%d replicas: %s, want %s", replicas, loads(m), want)
		}
	}
}
