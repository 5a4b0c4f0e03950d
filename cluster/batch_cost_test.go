package cluster

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
)

func numberedTopicID(n int) core.TopicID { return core.TopicID{0: 1, 1: byte(n >> 8), 2: byte(n)} }

// newestCluster returns a cluster at the newest feature level, whose nodes have four shards.
func newestCluster(t testing.TB, nodes int) *Metadata {
	m := newTestMetadata(t)
	applyAll(t, m, &FeatureFinalize{core.LevelNewest})
	for i := range nodes {
		start := nodeStart(i+1, "")
		start.Level, start.Shards = core.LevelNewest, 4
		applyAll(t, m, start)
	}
	return m
}

// derivingCommands change the state that is derived from all topics. The highest replication factor ends up as 5.
func derivingCommands(t *testing.T, m *Metadata) []Command {
	groups, err := m.PlanGroups(topicID(1), testRules)
	if err != nil {
		t.Fatal(err)
	}
	commands := []Command{groups}
	for i, replicas := range []uint16{7, 7, 6, 3} {
		commands = append(commands, &TopicCreate{Topic: numberedTopicID(i), Name: fmt.Sprint("t", i), Partitions: 1, Replicas: replicas})
	}
	return append(commands, &TopicDelete{numberedTopicID(0)}, &FactorSet{numberedTopicID(1), 3},
		&QueueAlter{"g", []Setting{{"dead.letter.topic", "t3"}}})
}

func TestTheCommandsOfABatchVisitNoOtherTopic(t *testing.T) {
	m := newestCluster(t, 7)
	commands := derivingCommands(t, m)
	m.byName = m.byName.with("other", nil) // visiting it panics
	applyAll(t, m, &Batch{Commands: commands})
}

func TestABatchDerivesTheSameStateAsItsCommands(t *testing.T) {
	batched := newestCluster(t, 7)
	single, commands := batched.Clone(), derivingCommands(t, batched)
	applyAll(t, single, commands...)
	applyAll(t, batched, &Batch{Commands: commands})
	single.epoch, single.edits = batched.epoch, batched.edits
	for _, m := range []*Metadata{single, batched, restored(t, batched)} {
		if got := m.byName.value(core.GroupsTopic).DependentReplicas; got != 5 {
			t.Errorf("the groups depend on %d replicas, want 5", got)
		}
		if !bytes.Equal(m.AppendSnapshot(nil), batched.AppendSnapshot(nil)) {
			t.Error("the snapshots differ")
		}
	}
}
