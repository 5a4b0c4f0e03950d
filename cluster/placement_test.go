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

// Every new partition is placed according to the rules, whatever the nodes' existing load.
func TestPlacement(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newTestCluster(t, rapid.IntRange(1, 8).Draw(t, "nodes"))
		for i := range m.nodes {
			n := &m.nodes[i]
			n.Rack = rapid.SampledFrom([]string{"", "a", "b", "c"}).Draw(t, "rack")
			n.Draining = rapid.IntRange(0, 5).Draw(t, "draining") == 0
			n.Decommissioning = n.Draining
			n.Replicas = rapid.IntRange(0, 20).Draw(t, "replicas")
			n.Leaders = rapid.IntRange(0, n.Replicas).Draw(t, "leaders")
			n.ReplicasMax = rapid.Uint32Range(1, 60).Draw(t, "most")
		}
		replicas := rapid.IntRange(1, 5).Draw(t, "wished")
		partitions := rapid.IntRange(1, 30).Draw(t, "partitions")
		load := slices.Clone(m.nodes)
		placed, err := m.Place(partitions, replicas, &core.TopicConfig{}, Rules{}.Conditions())
		for i := range partitions {
			var free []*Node
			racks := map[string]bool{}
			for j := range load {
				if n := &load[j]; !n.Draining && n.Replicas < int(n.ReplicasMax) {
					free = append(free, n)
					racks[rackOf(n)] = true
				}
			}
			if len(free) == 0 {
				if err == nil || err.Limit != uint64(i) {
					t.Fatalf("no room for partition %d, and the answer is %v", i, err)
				}
				return
			}
			if err != nil {
				if err.Limit > uint64(i) { // Place ran out of room only at a later partition
					placed, _ = m.Place(int(err.Limit), replicas, &core.TopicConfig{}, Rules{}.Conditions())
				} else {
					t.Fatalf("room for partition %d, and the answer is %v", i, err)
				}
			}
			checkPartition(t, load, free, racks, placed[i], replicas)
		}
		if err := m.placementAllowed(placed, partitions); err != nil {
			t.Fatalf("the placement is refused: %v", err)
		}
	})
}

func rackOf(n *Node) string {
	if n.Rack == "" {
		return fmt.Sprint("node ", n.ID)
	}
	return n.Rack
}

// checkPartition checks one partition's placement against the nodes' load, then adds it to the
// load.
func checkPartition(t *rapid.T, load []Node, free []*Node, racks map[string]bool, r Replicas,
	replicas int) {
	if len(r.Voters) != min(replicas, len(free)) {
		t.Fatalf("%v are %d nodes: wished %d, free %d", r.Voters, len(r.Voters), replicas,
			len(free))
	}
	taken := map[string]bool{}
	var leader *Node
	least, idlest := 1<<30, 1<<30
	for _, n := range free {
		if slices.Contains(r.Voters, n.ID) {
			taken[rackOf(n)] = true
			idlest = min(idlest, n.Leaders)
			if n.ID == r.Leader {
				leader = n
			}
		} else {
			least = min(least, n.Replicas)
		}
	}
	if leader == nil || leader.Leaders != idlest {
		t.Fatalf("%d leads, and another of %v leads less", r.Leader, r.Voters)
	}
	if len(taken) != min(len(racks), len(r.Voters)) {
		t.Fatalf("%v are in %d racks of %d", r.Voters, len(taken), len(racks))
	}
	for i := range load {
		n := &load[i]
		if !slices.Contains(r.Voters, n.ID) {
			continue
		}
		if n.Replicas > least && len(taken) == len(r.Voters) && len(racks) == len(free) {
			t.Fatalf("node %d has %d replicas and gets one, another has %d", n.ID, n.Replicas,
				least)
		}
		n.Replicas++
	}
	leader.Leaders += 1 << 16 // new leaderships outweigh all existing ones
}

func TestPlacementSpreads(t *testing.T) {
	m := newTestCluster(t, 3)
	createPlaced(t, m, "t", 1, 30, 2)
	for _, n := range m.Nodes() {
		if n.Replicas != 20 || n.Leaders != 10 {
			t.Errorf("node %d has %d replicas and leads %d", n.ID, n.Replicas, n.Leaders)
		}
	}
}

// Per-node replica limits are checked again on Apply, as the state may have changed since planning.
func TestPlacementIsAppliedToAChangedCluster(t *testing.T) {
	m := newTestCluster(t, 2)
	for i := range m.nodes {
		m.nodes[i].ReplicasMax = 5
	}
	plan := func(name string, id byte) (*TopicCreate, *proto.Error) {
		return m.PlanCreate(&proto.CreateTopicRequest{Name: name, Partitions: 3, Replicas: 2},
			topicID(id), testRules)
	}
	first, _ := plan("a", 1)
	second, err := plan("b", 2)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Apply(first); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Apply(second); err == nil || !strings.Contains(err.Text, "a limit of 5") {
		t.Errorf("more than a node takes: %v", err)
	}
	if _, err := plan("b", 2); err == nil || err.Limit != 2 {
		t.Errorf("planned without room: %v", err)
	}
	gone := &TopicCreate{Topic: topicID(3), Name: "c", Partitions: 1,
		Placement: Placement{{7, []core.NodeID{7}, nil}}}
	if _, err := m.Apply(gone); err == nil {
		t.Error("placed on a node that is not there")
	}
}
