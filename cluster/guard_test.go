package cluster

import (
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func newSafeguardedCluster(t *testing.T, nodes int) *Metadata {
	m := newTestCluster(t, nodes)
	applyAll(t, m, &FeatureFinalize{core.LevelSafeguards})
	return m
}

// restored returns new metadata restored from a snapshot of m.
func restored(t *testing.T, m *Metadata) *Metadata {
	fresh := NewMetadata(m.options)
	if err := fresh.Restore(m.AppendSnapshot(nil)); err != nil {
		t.Fatal(err)
	}
	return fresh
}

func TestLateDrainIsRejected(t *testing.T) {
	m := newSafeguardedCluster(t, 3)
	send := func(node uint32, drain bool, seen uint64) *proto.Error {
		guard := m.GuardOf(&proto.AlterClusterRequest{NodeID: node, MetadataEpoch: seen})
		c, err := ParseCommand(AppendCommand(nil, &Guarded{*guard, &NodeDrain{core.NodeID(node), drain}}))
		if err != nil {
			t.Fatal(err)
		}
		_, rejection := m.Apply(c)
		return rejection
	}
	seen := m.Epoch()
	applyAll(t, m, &ProducerReserve{Node: 1, Count: 1}) // unrelated commands don't make seen stale
	if err := send(2, false, seen); err != nil {
		t.Fatal(err)
	}
	m = restored(t, m)
	err := send(2, true, seen)
	if err == nil || err.Code != proto.CodeStaleEpoch || m.Node(2).Draining {
		t.Fatalf("a drain that arrives after the undrain returns %v, want STALE_EPOCH and no change", err)
	}
	if err := send(3, true, seen); err != nil {
		t.Errorf("a drain of another node: %v", err)
	}
	if err := send(2, true, err.Limit); err != nil || !m.Node(2).Draining {
		t.Errorf("a retry with the epoch in the error: %v", err)
	}
	if err := send(2, false, 0); err != nil {
		t.Errorf("a command without an epoch: %v", err)
	}
}

func TestRequestsAboutOneSubjectGuardEachOther(t *testing.T) {
	m := newSafeguardedCluster(t, 3)
	topic, seen := createPlaced(t, m, "orders", 1, 1, 3), m.Epoch()
	user := []proto.AccessChange{{Principal: "user:a"}}
	for _, pair := range [][2]any{
		{&proto.AlterTopicRequest{Name: "orders"}, &proto.DeleteTopicRequest{TopicID: topic.ID, MetadataEpoch: seen}},
		{&proto.AlterQueueRequest{Group: "g"}, &proto.AlterQueueRequest{Group: "g", MetadataEpoch: seen}},
		{&access.Alteration{Changes: user}, &access.Alteration{Changes: user, MetadataEpoch: seen}},
	} {
		late := m.GuardOf(pair[1])
		before := m.CheckGuard(late)
		applyAll(t, m, &Guarded{*m.GuardOf(pair[0]), &BalanceSet{}})
		if before != nil || m.CheckGuard(late) == nil {
			t.Errorf("%T must be late only after %T", pair[1], pair[0])
		}
	}
	if newTestCluster(t, 3).GuardOf(&proto.AlterQueueRequest{}) != nil {
		t.Error("a command is guarded although release 0.2 cannot read it")
	}
}
