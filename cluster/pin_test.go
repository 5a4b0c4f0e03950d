package cluster

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

type assignment = [][]core.NodeID

func newPinningCluster(t *testing.T, nodes int) *measuredCluster {
	c := newMeasuredCluster(t, nodes)
	for i := range c.nodes {
		c.nodes[i].Level = core.LevelRecovery
	}
	applyAll(t, c.Metadata, &FeatureFinalize{core.LevelRecovery})
	return c
}

// applyEncoded applies a planned command as another node would.
func applyEncoded(t *testing.T, m *Metadata, c Command, rejection *proto.Error) {
	t.Helper()
	if rejection != nil {
		t.Fatal(rejection)
	}
	parsed, err := ParseCommand(AppendCommand(nil, c))
	if err != nil {
		t.Fatal(err)
	}
	applyAll(t, m, parsed)
}

func planAssigned(m *Metadata, rules Rules, a assignment) (*TopicCreate, *proto.Error) {
	rules.Assignment = a
	return m.PlanCreate(&proto.CreateTopicRequest{Name: "pinned", Partitions: uint32(len(a)), Replicas: uint16(len(a[0]))},
		topicID(99), rules)
}

func createAssigned(t *testing.T, m *Metadata, rules Rules, a assignment) {
	t.Helper()
	c, err := planAssigned(m, rules, a)
	applyEncoded(t, m, c, err)
}

func wantPlacement(t *testing.T, m *Metadata, want string) {
	t.Helper()
	got := ""
	for _, p := range m.View().TopicByName("pinned").Partitions {
		got += fmt.Sprintf(" %d%v", p.Leader, p.Voters)
	}
	if got[1:] != want {
		t.Errorf("leaders and replicas are%s, want %s", got, want)
	}
}

func TestInvalidAssignmentsAreRejected(t *testing.T) {
	m := newPinningCluster(t, 4).Metadata
	applyAll(t, m, &NodeDecommission{4})
	for says, a := range map[string]assignment{
		"no node with ID 11": {{11, 12, 13}},
		"listed twice":       {{1, 2, 1}},
		"must have 2":        {{1, 2}, {1}},
		"lists 0 nodes":      {{}},
		"are down":           {{1}, {3}},
		"decommissioned":     {{1, 4}},
	} {
		_, err := planAssigned(m, down(3), a)
		rejected(t, says, err, proto.CodeInvalidReplicationFactor, says)
	}
	createAssigned(t, m, down(), assignment{{1}})
	for says, a := range map[string]assignment{"adds 1 partitions": {{1}, {2}}, "must have 1": {{1, 2}}} {
		_, _, err := m.PlanAlter(&proto.AlterTopicRequest{Name: "pinned", Partitions: 2}, Rules{Assignment: a})
		rejected(t, says, err, proto.CodeInvalidReplicationFactor, says)
	}
}

func TestBalancingMovesPinnedPartitionsOnlyToTheirPins(t *testing.T) {
	for _, usage := range []ReplicaUsage{{}, {Bytes: 10 << 30, WriteRate: 10 << 20, ReadRate: 10 << 20}} {
		c := newPinningCluster(t, 5)
		createAssigned(t, c.Metadata, down(3), assignment{{3, 2, 1}, {3, 1, 2}})
		grow, _, err := c.PlanAlter(&proto.AlterTopicRequest{Name: "pinned", Partitions: 3}, Rules{Assignment: assignment{{3, 1, 2}}})
		applyEncoded(t, c.Metadata, grow, err)
		wantPlacement(t, c.Metadata, "2[1 2 3] 1[1 2 3] 3[1 2 3]")
		for _, p := range c.View().TopicByName("pinned").Partitions {
			c.sizes[p.ID] = usage
		}
		c.Metadata = restored(t, c.Metadata)
		c.settle(&BalanceSet{On: true})
		wantPlacement(t, c.Metadata, "3[1 2 3] 3[1 2 3] 3[1 2 3]")

		if c.settle(&NodeDrain{3, true}, &BalanceSet{On: true}); c.Node(3).Replicas != 0 {
			t.Errorf("the drained node has %d replicas, want none", c.Node(3).Replicas)
		}
		c.settle(&NodeDrain{3, false})
		wantPlacement(t, c.Metadata, "3[1 2 3] 3[1 2 3] 3[1 2 3]")

		move, err := c.planMove(&proto.AlterClusterRequest{Topic: "pinned", Replicas: []uint32{5, 3, 1}}, down())
		applyEncoded(t, c.Metadata, move, err)
		c.settle(&BalanceSet{On: true})
		wantPlacement(t, c.Metadata, "5[1 3 5] 3[1 2 3] 3[1 2 3]")
	}
}

func TestPinsEndWithTheirTopicOrCluster(t *testing.T) {
	m := newPinningCluster(t, 3).Metadata
	empty := m.sizeBytes()
	createAssigned(t, m, down(), assignment{{2}, {3}})
	if copied := restored(t, m); copied.sizeBytes() != m.sizeBytes() || !bytes.Equal(copied.AppendSnapshot(nil), m.AppendSnapshot(nil)) {
		t.Error("the state differs after a snapshot")
	}
	if n := m.RestoredFor("new", NodeRegister{1, [16]byte{9}}, time.Unix(1e9, 0)).pins.size; n != 0 {
		t.Errorf("a cluster that was restored from the bucket has %d pins, want none", n)
	}
	if applyAll(t, m, &TopicDelete{topicID(99)}); m.pins.size != 0 || m.sizeBytes() != empty {
		t.Errorf("the deletion left %d pins and %d bytes", m.pins.size, m.sizeBytes()-empty)
	}
}

func TestAnAssignmentIsNotPinnedDuringAnUpgrade(t *testing.T) {
	m := newMeasuredCluster(t, 3).Metadata
	pinned, _ := planAssigned(newPinningCluster(t, 3).Metadata, down(), assignment{{3}})
	if m.Allowed(pinned) == nil {
		t.Error("a pin is allowed below its feature level")
	}
	createAssigned(t, m, down(), assignment{{3}, {3}})
	wantPlacement(t, m, "3[3] 3[3]")
}

func TestAListOfAllNodesIsNotAPin(t *testing.T) {
	m := newPinningCluster(t, 3).Metadata
	createAssigned(t, m, down(), assignment{{2, 1, 3}})
	if wantPlacement(t, m, "2[1 2 3]"); m.pins.size != 0 {
		t.Error("the partition is pinned, so it would never move to a new node")
	}
}

func TestBalancingIgnoresObsoletePins(t *testing.T) {
	c := newPinningCluster(t, 3)
	createAssigned(t, c.Metadata, down(), assignment{{1}, {1}, {1}})
	c.settle(&FactorSet{topicID(99), 3}, &BalanceSet{On: true})
	if n := c.Node(1).Leaders; n != 1 {
		t.Errorf("node 1 leads %d partitions, want 1", n)
	}
}
