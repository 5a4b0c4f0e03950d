package cluster

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

// The encoding must match the first release's, because a node may be rolled back to that release
// until LevelCluster is finalized. That release generated the expected bytes.
func TestFirstFeatureLevelKeepsItsEncoding(t *testing.T) {
	m := newTestMetadata(t)
	for _, v := range []struct {
		command Command
		bytes   string
	}{
		{&TopicCreate{Topic: topicID(1), Name: "orders", Partitions: 3, Replicas: 1, Leader: 1,
			Overrides: []Setting{{"flush.ms", "5ms"}}},
			"010100000000000000000000000000000001000000066f7264657273000000030001000000010000000100000008" +
				"666c7573682e6d7300000003356d73"},
		{&TopicCreate{Topic: topicID(2), Name: "old", Partitions: 1, Replicas: 3, Leader: 1},
			"010100000000000000000000000000000002000000036f6c640000000100030000000100000000"},
		{&TopicDelete{topicID(2)}, "010200000000000000000000000000000002"},
		{&TopicAlter{Topic: topicID(1), Set: []Setting{{"durability", "batch"}},
			Unset: []string{"flush.ms"}, Partitions: 4, Leader: 1},
			"010300000000000000000000000000000001000000010000000a6475726162696c69747900000005626174636800" +
				"00000100000008666c7573682e6d730000000400000001"},
		{&ProducerReserve{1, 1000}, "010400000001000003e8"},
		{&NodeRegister{2, [16]byte{2}}, "01050000000202000000000000000000000000000000"},
		{&FeatureFinalize{1}, "01060001"},
	} {
		if got := hex.EncodeToString(AppendCommand(nil, v.command)); got != v.bytes {
			t.Errorf("%T is %s, was %s", v.command, got, v.bytes)
		}
		if _, err := m.Apply(v.command); err != nil {
			t.Fatal(err)
		}
	}
	const snapshot = "00010000000000000008000000000000001500000000000003e80001000000020000000101000000" +
		"00000000000000000000000000000002020000000000000000000000000000000000000100000000000000000000" +
		"000000000001000000066f72646572730001000000020000000000000010000000030000000100000000000000140000" +
		"000100000001000000010000000a6475726162696c697479000000056261746368"
	if got := hex.EncodeToString(m.AppendSnapshot(nil)); got != snapshot {
		t.Errorf("the snapshot is %s, was %s", got, snapshot)
	}
}

func TestClusterCommandsWaitForTheirLevel(t *testing.T) {
	m := newTestMetadata(t)
	for _, c := range []Command{
		&NodeStart{Node: 1, DirectoryID: [16]byte{1}, Start: 1, Level: core.LevelCluster},
		&NodeDrain{1, true}, &NodeRemove{1}, &NodeReplace{1, [16]byte{2}, false},
		PlanDefaults(testDefaults), &PartitionsAssignLeaders{}, &PartitionsActive{}, &PartitionsPlan{},
		&TopicCreate{Topic: topicID(1), Name: "t", Partitions: 1,
			Placement: Placement{{1, []core.NodeID{1}, nil}}},
		&TopicAlter{Topic: topicID(1), Partitions: 2, Placement: Placement{{1, []core.NodeID{1}, nil}}},
	} {
		if err := m.Allowed(c); err == nil || !strings.Contains(err.Text, "feature level 2") {
			t.Errorf("%T may be written: %v", c, err)
		}
		if _, err := m.Apply(c); err == nil {
			t.Errorf("%T changes the state", c)
		}
	}
	if c := create(t, m, "t", topicID(1), 2); c.Topic.Partitions[0].Voters != nil {
		t.Error("a single node places replicas")
	}
}

func TestFinalizeRequiresEveryNodeToBeUpgraded(t *testing.T) {
	m := newTestCluster(t, 2)
	m.nodes[1].Level = 2
	if _, err := m.Apply(&FeatureFinalize{3}); err == nil || !strings.Contains(err.Text, "node 2") {
		t.Errorf("finalized over an older node: %v", err)
	}
	if _, err := m.Apply(&NodeStart{Node: 3, DirectoryID: [16]byte{3}, Start: 1,
		Level: 1}); err == nil || !strings.Contains(err.Text, "start a newer version") {
		t.Errorf("an older node joined: %v", err)
	}
}

func TestOnlyNewTopicsKeepUnfinishedJobs(t *testing.T) {
	m := newTestMetadata(t)
	create(t, m, "old", topicID(1), 1)
	check := func(when string, m *Metadata, name string, want bool) {
		t.Helper()
		if got := m.View().TopicByName(name).Config.KeepsUnfinished(); got != want {
			t.Errorf("%s: topic %s keeps unfinished jobs: %v, want %v", when, name, got, want)
		}
	}
	check("before the upgrade", m, "old", false)
	for _, name := range []string{"new", "newer"} { // finalizing again must not affect topics
		if _, err := m.Apply(&FeatureFinalize{core.LevelSafeguards}); err != nil {
			t.Fatal(err)
		}
		create(t, m, name, topicID(byte(len(name))), 1)
	}
	restored := newTestMetadata(t)
	if err := restored.Restore(m.AppendSnapshot(nil)); err != nil {
		t.Fatal(err)
	}
	for when, m := range map[string]*Metadata{"after the upgrade": m, "from a snapshot": restored} {
		check(when, m, "old", false)
		check(when, m, "new", true)
	}
}

func TestRejectingProducersNeedsItsLevel(t *testing.T) {
	m := newTestMetadata(t)
	for _, level := range []core.Level{core.LevelJobs - 1, core.LevelJobs} {
		if _, err := m.Apply(&FeatureFinalize{level}); err != nil {
			t.Fatal(err)
		}
		err := m.configAllowed("t", map[string]string{"retention.unfinished": "reject-producers"}, m.Defaults(), nil)
		if allowed := err == nil; allowed != (level == core.LevelJobs) {
			t.Errorf("at %v: got %v", level, err)
		}
	}
}
