package cluster

import (
	"reflect"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func TestLeaderAssignments(t *testing.T) {
	m := newTestCluster(t, 4)
	p := createPlaced(t, m, "t", 1, 1, 3).Partitions[0].ID
	all := []core.NodeID{1, 2, 3}
	next := []core.NodeID{1, 2, 4}
	for i, step := range []struct {
		command Command
		changes bool
		want    LeaderAssignment
	}{
		{&PartitionsActive{[]Active{{p, 2}}}, false, LeaderAssignment{1, 1, all, all, false, nil}},
		{&PartitionsActive{[]Active{{p, 1}}}, true, LeaderAssignment{1, 1, all, all, true, nil}},
		{&PartitionsActive{[]Active{{p, 1}}}, false, LeaderAssignment{1, 1, all, all, true, nil}},
		{&PartitionsPlan{[]Plan{{p, next}}}, true, LeaderAssignment{1, 1, all, all, true, next}},
		{&PartitionsPlan{[]Plan{{p, []core.NodeID{9}}}}, false,
			LeaderAssignment{1, 1, all, all, true, next}},
		{&PartitionsAssignLeaders{[]LeaderChange{{p, 1, 2, nil}}}, false,
			LeaderAssignment{1, 1, all, all, true, next}},
		{&PartitionsAssignLeaders{[]LeaderChange{{p, 2, 4, nil}}}, false,
			LeaderAssignment{1, 1, all, all, true, next}},
		{&PartitionsAssignLeaders{[]LeaderChange{{p, 2, 2, nil}}}, true,
			LeaderAssignment{2, 2, all, all, false, next}},
		{&PartitionsAssignLeaders{[]LeaderChange{{p, 5, 4, next}}}, true,
			LeaderAssignment{5, 4, next, all, false, nil}},
		// Base still lists the voters of the last active epoch, however many epochs have started
		// since.
		{&PartitionsAssignLeaders{[]LeaderChange{{p, 6, 1, []core.NodeID{1}}}}, true,
			LeaderAssignment{6, 1, []core.NodeID{1}, all, false, nil}},
		{&PartitionsActive{[]Active{{p, 5}}}, false,
			LeaderAssignment{6, 1, []core.NodeID{1}, all, false, nil}},
		{&PartitionsActive{[]Active{{p, 6}}}, true,
			LeaderAssignment{6, 1, []core.NodeID{1}, []core.NodeID{1}, true, nil}},
		{&PartitionsPlan{[]Plan{{p, all}}}, true,
			LeaderAssignment{6, 1, []core.NodeID{1}, []core.NodeID{1}, true, all}},
		{&PartitionsPlan{[]Plan{{p, nil}}}, true,
			LeaderAssignment{6, 1, []core.NodeID{1}, []core.NodeID{1}, true, nil}},
	} {
		change, err := m.Apply(step.command)
		if err != nil {
			t.Fatal(err)
		}
		_, assigns := step.command.(*PartitionsAssignLeaders)
		if announced := m.View().LeadersEpoch() == m.Epoch(); announced != (assigns && step.changes) {
			t.Errorf("step %d: announced a new leader: %v", i, announced)
		}
		if step.changes != slices.Equal(change.Partitions, []core.PartitionID{p}) {
			t.Errorf("step %d changed partitions %v", i, change.Partitions)
		}
		if got, _ := m.LeaderAssignment(p); !reflect.DeepEqual(got, step.want) {
			t.Errorf("step %d: %+v, want %+v", i, got, step.want)
		}
	}
	if m.transitions.size != 0 {
		t.Errorf("%d partitions are kept as unsettled", m.transitions.size)
	}
	if _, there := m.LeaderAssignment(p + 1); there {
		t.Error("a partition that does not exist has an appointment")
	}
}

// A single broker leads its own partitions, in an epoch that is recorded only in their logs.
func TestFirstLeaderAssignmentOfAnOldPartition(t *testing.T) {
	m := newTestMetadata(t)
	p := create(t, m, "t", topicID(1), 1).Topic.Partitions[0].ID
	for _, c := range []Command{&FeatureFinalize{core.LevelCluster},
		&NodeStart{Node: 2, DirectoryID: [16]byte{2}, Start: 1, Level: 2}} {
		if _, err := m.Apply(c); err != nil {
			t.Fatal(err)
		}
	}
	alone := []core.NodeID{1}
	if a, _ := m.LeaderAssignment(p); !reflect.DeepEqual(a,
		LeaderAssignment{-1, 1, alone, alone, true, nil}) {
		t.Errorf("before: %+v", a)
	}
	both := []core.NodeID{1, 2}
	if _, err := m.Apply(&PartitionsAssignLeaders{[]LeaderChange{{p, 8, 1, both}}}); err != nil {
		t.Fatal(err)
	}
	if a, _ := m.LeaderAssignment(p); !reflect.DeepEqual(a, LeaderAssignment{8, 1, both, alone, false, nil}) {
		t.Errorf("after: %+v", a)
	}
}

// All partitions of a dead node change in one command, which copies each topic once.
func TestDeadNodeIsHandledInOneCommand(t *testing.T) {
	m := newTestCluster(t, 3)
	topic := createPlaced(t, m, "t", 1, core.PartitionsPerTopicMax, 3)
	before := m.View()
	c := &PartitionsAssignLeaders{}
	for _, p := range topic.Partitions {
		if p.Leader == 1 {
			c.Items = append(c.Items, LeaderChange{p.ID, 2, 2, nil})
		}
	}
	if n := len(AppendCommand(nil, c)); n > core.RequestBytesMax/8 {
		t.Errorf("%d partitions take %d bytes", len(c.Items), n)
	}
	if change, err := m.Apply(c); err != nil || len(change.Partitions) != len(c.Items) {
		t.Fatalf("%d of %d partitions changed, %v", len(change.Partitions), len(c.Items), err)
	}
	if m.Node(1).Leaders != 0 || m.Node(2).Leaders < core.PartitionsPerTopicMax/2 {
		t.Errorf("leaders: %d and %d", m.Node(1).Leaders, m.Node(2).Leaders)
	}
	if before.TopicByName("t").Partitions[0].LeaderEpoch != 1 {
		t.Error("the view from before has changed")
	}
}
