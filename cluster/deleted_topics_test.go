package cluster

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func clusterAtLevel(t *testing.T, level core.Level) *Metadata {
	m := newMeasuredCluster(t, 3).Metadata
	for i := range m.nodes {
		m.nodes[i].Level = level
	}
	applyAll(t, m, &FeatureFinalize{level})
	return m
}

// createAndDelete returns a new topic's first epoch. It deletes the topic after some elections in its last partition.
func createAndDelete(t *testing.T, m *Metadata, name string, elections core.LeaderEpoch) core.LeaderEpoch {
	t.Helper()
	c, err := m.PlanCreate(&proto.CreateTopicRequest{Name: name, Partitions: 2, Replicas: 3}, topicID(99), testRules)
	applyEncoded(t, m, c, err)
	p := m.View().TopicByName(name).Partitions[1]
	applyAll(t, m, &PartitionsAssignLeaders{Items: []LeaderChange{{Partition: p.ID, Epoch: p.LeaderEpoch + elections, Leader: p.Leader}}})
	if got := core.FirstEpochOf(m.View(), p.ID); got != p.LeaderEpoch {
		t.Errorf("the view reports the first epoch %d, want %d", got, p.LeaderEpoch)
	}
	applyAll(t, m, &TopicDelete{Topic: c.Topic})
	return p.LeaderEpoch
}

func TestRecreatedTopicContinuesItsEpochs(t *testing.T) {
	for level, epochs := range map[core.Level][]core.LeaderEpoch{core.LevelHandover: {1, 1, 1}, core.LevelProgress: {1, 6, 11}} {
		m := clusterAtLevel(t, level)
		for _, want := range epochs {
			if got := createAndDelete(t, m, "orders", 4); got != want {
				t.Errorf("%v: the topic starts in epoch %d, want %d", level, got, want)
			}
			snapshot := m.AppendSnapshot(nil)
			if err := m.Restore(snapshot); err != nil || (snapshot[1] >= snapshotVersionDeleted) != (level == core.LevelProgress) {
				t.Fatalf("%v: the snapshot has version %d: %v", level, snapshot[1], err)
			}
		}
		if got := createAndDelete(t, m, "other", 1); got != 1 {
			t.Errorf("%v: a topic with a new name starts in epoch %d, want 1", level, got)
		}
	}
}

func TestOldestDeletedTopicIsForgotten(t *testing.T) {
	m := clusterAtLevel(t, core.LevelProgress)
	for i := range deletedTopicsMax + 1 {
		createAndDelete(t, m, fmt.Sprint("t", i), 1)
	}
	if oldest, next := m.firstEpoch("t0"), m.firstEpoch("t1"); oldest != 1 || next != 3 {
		t.Errorf("the two oldest names start in epochs %d and %d, want 1 and 3", oldest, next)
	}
}

func TestRecreatedTopicNeverRunsOutOfEpochs(t *testing.T) {
	m := clusterAtLevel(t, core.LevelProgress)
	createAndDelete(t, m, "orders", core.LeaderEpoch(core.TermMax)-1)
	if got := m.firstEpoch("orders"); got != 1 {
		t.Errorf("the topic starts in epoch %d, want 1", got)
	}
}
