package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

func TestMetadataFitsItsSnapshot(t *testing.T) {
	m := newSafeguardedCluster(t, 7)
	plan, err := m.PlanCreate(&proto.CreateTopicRequest{Name: "t", Partitions: 10_000, Replicas: 7},
		topicID(1), testRules)
	if err != nil {
		t.Fatal(err)
	}
	var c TopicCreate
	for id := byte(1); ; id++ {
		c = *plan
		c.Name, c.Topic = fmt.Sprint("t", id), topicID(id)
		planned, before := m.Fits(&c), m.Partitions()
		_, applied := m.Apply(&c)
		if applied == nil && planned == nil {
			continue
		}
		if planned == nil || applied == nil || !strings.Contains(applied.Text, "grow the metadata") ||
			m.Partitions() != before {
			t.Fatalf("topic %d must be rejected for its size: planned %v, applied %v", id, planned, applied)
		}
		break
	}
	// No epoch is active, as in a failover of every partition.
	if size := len(m.AppendSnapshot(nil)); size > partitionsBytesMax || size < core.StateOwnerBytesMax/2 {
		t.Errorf("the snapshot has %d bytes at the limit of %d", size, partitionsBytesMax)
	}
	if got := restored(t, m).sizeBytes(); got != m.sizeBytes() {
		t.Errorf("a restored node estimates %d bytes, and the others %d", got, m.sizeBytes())
	}
	applyAll(t, m, &TopicAlter{Topic: topicID(1), Set: []Setting{{"retention.ms", "1h"}}},
		&TopicDelete{topicID(1)}, &c)
}

// newOversizedCluster returns a cluster at the level of release 0.2, which had no size limit.
func newOversizedCluster(t *testing.T) *Metadata {
	m := newTestCluster(t, 7)
	applyAll(t, m, &FeatureFinalize{core.LevelSafeguards - 1})
	plan, err := m.PlanCreate(&proto.CreateTopicRequest{Name: "t", Partitions: 10_000, Replicas: 7},
		topicID(1), testRules)
	if err != nil {
		t.Fatal(err)
	}
	for id := byte(1); m.sizeBytes() <= settingsBytesMax; id++ {
		c := *plan
		c.Name, c.Topic = fmt.Sprint("t", id), topicID(id)
		applyAll(t, m, &c)
	}
	return m
}

func TestOversizedMetadata(t *testing.T) {
	m := newOversizedCluster(t)
	t.Run("keeps working", func(t *testing.T) { testKeepsWorking(t, m.Clone()) })
	t.Run("cannot outgrow its snapshot", func(t *testing.T) { testCannotOutgrowSnapshot(t, m.Clone()) })
}

func testKeepsWorking(t *testing.T, m *Metadata) {
	groups, groupsErr := m.PlanGroups(topicID(200), testRules)
	schedule, scheduleErr := m.PlanAutoCreate(proto.ScheduleTopic("t1"), topicID(201), testRules)
	if groupsErr != nil || scheduleErr != nil {
		t.Fatal(groupsErr, scheduleErr)
	}
	for _, c := range []Command{
		&TopicAlter{Topic: topicID(1), Set: []Setting{{"retention.ms", "1h"}}},
		&FeatureFinalize{core.LevelSafeguards},
		&TopicAlter{Topic: topicID(2), Set: []Setting{{"retention.ms", "1h"}}},
		groups, schedule,
	} {
		if err := m.Fits(c); err != nil {
			t.Fatalf("%T: %v", c, err)
		}
		applyAll(t, m, c)
	}
	c, err := m.PlanCreate(&proto.CreateTopicRequest{Name: "new"}, topicID(202), testRules)
	if err != nil || m.Fits(c) == nil {
		t.Errorf("a new topic must be rejected for its size only: %v", err)
	}
}

func testCannotOutgrowSnapshot(t *testing.T, m *Metadata) {
	// One long value stands in for the settings of many topics.
	filler := strings.Repeat("x", snapshotBytesMax-len(m.AppendSnapshot(nil))-len("filler")-8)
	applyAll(t, m, &TopicAlter{Topic: topicID(1), Set: []Setting{{"filler", filler}}})
	for _, c := range []Command{
		&TopicAlter{Topic: topicID(2), Set: []Setting{{"retention.ms", "1h"}}},
		&FeatureFinalize{core.LevelSafeguards},
	} {
		if m.Fits(c) == nil {
			t.Errorf("%T is accepted although the snapshot is full", c)
		}
	}
}
