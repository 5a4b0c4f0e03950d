package cluster

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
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

// placeQueues creates topics that have a dead-letter topic. It returns their placements, and how often planning them
// has compared partition IDs.
func placeQueues(t *testing.T, topics int, recent *RecentLoad) (placements []Placement, comparisons int) {
	m, rules := newestCluster(t, 5), Rules{Node: 1, Recent: recent}
	createPlaced(t, m, "dead", 1, 1, 3)
	compare := m.ranges.compare
	for i := range topics {
		planning := m.Clone()
		planning.ranges.compare = func(a, b core.PartitionID) int {
			comparisons++
			return compare(a, b)
		}
		c, err := planning.PlanCreate(&proto.CreateTopicRequest{Name: fmt.Sprint("t", i), Partitions: uint32(1 + i%40),
			Configs: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "dead"}}}, numberedTopicID(i), rules)
		if err != nil {
			t.Fatal(err)
		}
		applyAll(t, m, c)
		placements = append(placements, c.Placement)
	}
	return placements, comparisons
}

func TestThePlacementsOfABatchLookUpEachPartitionOnce(t *testing.T) {
	const topics, partitions, treeDepthMax = 200, 4100, 10
	shared, comparisons := placeQueues(t, topics, new(RecentLoad))
	if comparisons > partitions*treeDepthMax {
		t.Errorf("placing %d partitions took %d comparisons, want at most %d for each", partitions, comparisons, treeDepthMax)
	}
	if single, _ := placeQueues(t, topics, nil); !reflect.DeepEqual(shared, single) {
		t.Error("the placements differ from those of single requests")
	}
}

func TestTieringATopicVisitsNoQueueGroup(t *testing.T) {
	m, tiered := newestCluster(t, 1), []Setting{{keyTiered, "true"}}
	used, unused := createPlaced(t, m, "used", 1, 1, 1), createPlaced(t, m, "unused", 2, 1, 1)
	applyAll(t, m, &QueueAlter{"g", []Setting{{"dead.letter.topic", "unused"}}}, &QueueAlter{"g", []Setting{{"dead.letter.topic", "used"}}})
	m = restored(t, m)
	m.queueGroups = m.queueGroups.with("other", nil) // visiting it panics
	for i := range 2 {
		applyAll(t, m, &TopicCreate{Topic: numberedTopicID(i), Name: fmt.Sprint("t", i), Partitions: 1, Overrides: tiered})
		if !tieredByOwnSetting(m.byID.value(used.ID)) || tieredByOwnSetting(m.byID.value(unused.ID)) {
			t.Errorf("after tiered topic %d, want only the group's current dead-letter topic to be tiered", i)
		}
		applyAll(t, m, &TopicAlter{Topic: used.ID, Unset: []string{keyTiered}})
	}
}
