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
