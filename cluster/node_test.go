package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// newTestCluster returns a cluster whose nodes are numbered from 1, each in its own rack.
func newTestCluster(t interface{ Fatal(...any) }, nodes int) *Metadata {
	m := newTestMetadata(t)
	if _, err := m.Apply(&FeatureFinalize{core.LevelCluster}); err != nil {
		t.Fatal(err)
	}
	for i := range nodes {
		if _, err := m.Apply(&NodeStart{Node: core.NodeID(i + 1),
			DirectoryID: [16]byte{byte(i + 1)},
			Start:       1, Level: 9}); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

// createPlaced creates a topic with the given number of replicas.
func createPlaced(t interface{ Fatal(...any) }, m *Metadata, name string, id byte,
	partitions uint32,
	replicas uint16) *core.Topic {
	c, err := m.PlanCreate(&proto.CreateTopicRequest{Name: name, Partitions: partitions,
		Replicas: replicas}, topicID(id), testRules)
	if err != nil {
		t.Fatal(err)
	}
	change, err := m.Apply(c)
	if err != nil {
		t.Fatal(err)
	}
	return change.Topic
}

func TestOlderCopyOfADirectoryIsRejected(t *testing.T) {
	m := newTestCluster(t, 3)
	start := NodeStart{Node: 2, DirectoryID: [16]byte{2}, Start: 7, Level: 2, Rack: "b",
		Listeners: []core.Listener{{Name: "clients", Address: "b:9090"}}}
	if _, err := m.Apply(&start); err != nil {
		t.Fatal(err)
	}
	if n := m.Node(2); n.Start != 7 || n.Rack != "b" || n.Listeners[0].Address != "b:9090" {
		t.Errorf("after its start the node is %+v", n)
	}
	for _, late := range []uint64{7, 3} {
		start.Start = late
		if _, err := m.Apply(&start); err == nil || !strings.Contains(err.Text, "is an old copy") {
			t.Errorf("start %d after 7: %v", late, err)
		}
	}
}

func TestDirectoryCopiesAreRejectedByTheirHistory(t *testing.T) {
	m := NewMetadata(Options{})
	if _, err := m.Apply(&FeatureFinalize{Level: core.LevelSafeguards}); err != nil {
		t.Fatal(err)
	}
	first, second := core.StartToken{Start: 1, Value: 11}, core.StartToken{Start: 2, Value: 22}
	renewed := core.StartToken{Start: 2, Value: 22, Renewals: 1}
	for _, step := range []struct {
		name     string
		start    uint64
		tokens   []core.StartToken
		accepted bool
	}{
		{"a new node", 1, nil, true},
		{"its first token", 1, []core.StartToken{first}, true},
		{"a restart", 2, []core.StartToken{first, second}, true},
		{"a clone", 2, []core.StartToken{first, {Start: 2, Value: 33}}, false},
		{"a backup after many attempts", 9, []core.StartToken{first, {Start: 9, Value: 44}}, false},
		{"a backup from before tokens", 9, nil, false},
		{"a renewal", 2, []core.StartToken{renewed}, true},
		{"a late repetition", 2, []core.StartToken{first, second}, false},
		{"a snapshot", 3, []core.StartToken{second, {Start: 3, Value: 55}}, false},
		{"the original", 3, []core.StartToken{renewed, {Start: 3, Value: 66}}, true},
	} {
		start := &NodeStart{Node: 1, DirectoryID: [16]byte{1}, Start: step.start, Level: core.LevelNewest}
		if step.tokens != nil {
			start.History = &core.History{Tokens: step.tokens}
		}
		command, err := ParseCommand(AppendCommand(nil, start))
		if err != nil {
			t.Fatal(err)
		}
		if _, rejected := m.Apply(command); (rejected == nil) != step.accepted {
			t.Errorf("%s: got %v, want accepted = %v", step.name, rejected, step.accepted)
		}
		if err := m.Restore(m.AppendSnapshot(nil)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRemoveRequiresAnEmptyNode(t *testing.T) {
	m := newTestCluster(t, 3)
	createPlaced(t, m, "t", 1, 4, 2)
	if _, err := m.Apply(&NodeRemove{3}); err == nil || !strings.Contains(err.Text, "drain 3") {
		t.Errorf("removed with replicas: %v", err)
	}
	if _, err := m.Apply(&TopicDelete{topicID(1)}); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Apply(&NodeRemove{3}); err != nil || m.Node(3) != nil {
		t.Errorf("not removed: %v", err)
	}
	if _, err := m.Apply(&NodeRemove{3}); err == nil {
		t.Error("removed twice")
	}
}

// A wiped node's new data directory is registered only once no quorum depends on the old one.
func TestReplaceWaitsForTheVoters(t *testing.T) {
	m := newTestCluster(t, 3)
	p := createPlaced(t, m, "t", 1, 1, 3).Partitions[0].ID
	fresh := [16]byte{99}
	apply := func(c Command) {
		t.Helper()
		if _, err := m.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	apply(&PartitionsActive{[]Active{{p, 1}}})
	rejected := func(when string) {
		t.Helper()
		if _, err := m.Apply(&NodeReplace{3, fresh, true}); err == nil {
			t.Fatalf("bound %s", when)
		}
	}
	rejected("without a word before")
	apply(&NodeReplace{3, fresh, false})
	if n := m.Node(3); n.DirectoryID == fresh || n.Replacement != fresh {
		t.Fatalf("a voter has another folder: %+v", n)
	}
	rejected("while it is a voter")
	apply(&PartitionsPlan{[]Plan{{p, []core.NodeID{1, 2, 3}}}})
	apply(&PartitionsAssignLeaders{[]LeaderChange{{p, 2, 1, []core.NodeID{1, 2}}}})
	rejected("while it was a voter of the last active epoch")
	apply(&PartitionsActive{[]Active{{p, 2}}})
	apply(&NodeReplace{3, fresh, true})
	if n := m.Node(3); n.DirectoryID != fresh || n.Start != 0 || n.Replacement != [16]byte{} {
		t.Fatalf("the folder is not bound: %+v", n)
	}

	createPlaced(t, m, "single", 2, 3, 1)
	if _, err := m.Apply(&NodeReplace{1, [16]byte{98}, false}); err == nil ||
		!strings.Contains(err.Text, "would be lost") {
		t.Errorf("the only replica of a partition is given up: %v", err)
	}
	if _, err := m.Apply(&NodeReplace{1, fresh, false}); err == nil {
		t.Error("two nodes with one folder")
	}
}

// Each node uses its own topic defaults until cluster-wide defaults are set.
func TestDefaultsAreClusterWide(t *testing.T) {
	ours, theirs := builtInDefaults(), builtInDefaults()
	ours.Durability, theirs.Durability = core.DurabilityBatch, core.DurabilityNone
	ours.MessageBytesMax, theirs.MessageBytesMax = 8*core.MiB, 64*core.KiB
	theirs.SegmentBytes = 4 * core.MiB
	nodes := []*Metadata{NewMetadata(Options{Defaults: ours}),
		NewMetadata(Options{Defaults: theirs})}
	configs := func() (list []core.TopicConfig) {
		for _, m := range nodes {
			list = append(list, m.View().TopicByName("t").Config)
		}
		return list
	}
	for _, m := range nodes {
		for _, c := range []Command{&FeatureFinalize{core.LevelCluster},
			&TopicCreate{Topic: topicID(1),
				Name: "t", Partitions: 1, Overrides: []Setting{{"flush.ms", "5ms"}}}} {
			if _, err := m.Apply(c); err != nil {
				t.Fatal(err)
			}
		}
	}
	if c := configs(); c[0] == c[1] {
		t.Fatal("the nodes had the same defaults")
	}
	command := PlanDefaults(ours)
	for _, m := range nodes {
		if change, err := m.Apply(command); err != nil || !change.Defaults {
			t.Fatalf("%+v, %v", change, err)
		}
	}
	want := ours
	want.FlushTime = 5_000_000
	want.RetentionUnfinished = core.UnfinishedDelete // the default below LevelSafeguards
	for i, c := range configs() {
		if c != want {
			t.Errorf("node %d: %+v, want %+v", i, c, want)
		}
		if errs := nodes[i].ConfigErrors(); len(errs) > 0 {
			t.Errorf("node %d: %v", i, errs)
		}
	}
	if !slices.IsSortedFunc(command.Settings, func(a, b Setting) int {
		return strings.Compare(a.Key, b.Key)
	}) {
		t.Error("the order of settings is another one each time")
	}
}
