package cluster

import (
	"fmt"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// isStale reports whether a stored batch with a basis is rejected by a node that has started from a snapshot.
func isStale(t *testing.T, m *Metadata, basis Basis) bool {
	c, err := ParseCommand(AppendCommand(nil, &Batch{Basis: basis}))
	if err != nil {
		t.Fatal(err)
	}
	_, rejection := restored(t, m).Apply(c)
	return rejection != nil && rejection.Code == proto.CodeStaleEpoch
}

func TestABatchIsRejectedOnlyAfterAChangeOfItsSubjects(t *testing.T) {
	kept := core.TopicID{1}
	renewal := &TopicAlter{Topic: kept, Set: []Setting{{proto.TopicConfigMirrorCaughtUp, "2027-01-01T00:00:00Z"}}}
	alter := &proto.AlterTopicRequest{Name: "kept", Unset: []string{"segment.ms"}}
	for name, c := range map[string]struct {
		edit    Command
		request any
		stale   bool
	}{
		"a setting":           {&TopicAlter{Topic: kept, Set: []Setting{{"segment.ms", "1h"}}}, alter, true},
		"the partitions":      {&TopicAlter{Topic: kept, Partitions: 2, Set: renewal.Set}, alter, true},
		"the replicas":        {&FactorSet{kept, 1}, &proto.AlterClusterRequest{Action: proto.ClusterActionSetFactor, Topic: "kept"}, true},
		"another batch":       {&Batch{Commands: []Command{&TopicDelete{kept}}}, alter, true},
		"another topic":       {&TopicDelete{core.TopicID{2}}, alter, false},
		"a renewal":           {renewal, alter, false},
		"a renewal of itself": {renewal, &proto.AlterTopicRequest{Name: "kept", Unset: []string{proto.TopicConfigMirrorCaughtUp}}, true},
	} {
		m, _ := batchScene(t, core.LevelSafeDefaults)
		basis := m.BasisOf(m.Epoch(), []any{c.request})
		if applyAll(t, m, c.edit); isStale(t, m, basis) != c.stale {
			t.Errorf("%s: want the batch to be stale: %v", name, c.stale)
		}
	}
}

func TestABatchIsStaleIfAnEditMayHaveBeenForgotten(t *testing.T) {
	m, _ := batchScene(t, core.LevelSafeDefaults-1)
	basisOf := func(group string) Basis { return m.BasisOf(m.Epoch(), []any{&proto.AlterQueueRequest{Group: group}}) }
	unrecorded := basisOf("g")
	if applyAll(t, m, &QueueAlter{Group: "g"}, &FeatureFinalize{core.LevelSafeDefaults}); !isStale(t, m, unrecorded) {
		t.Error("a batch from before the finalization is not stale")
	}
	edited := basisOf("g")
	applyAll(t, m, &QueueAlter{Group: "g"})
	for generation := range 3 {
		unrelated := basisOf("h")
		for i := range editsPerGeneration {
			applyAll(t, m, &QueueAlter{Group: fmt.Sprint(generation, "-", i)})
		}
		if !isStale(t, m, edited) || isStale(t, m, unrelated) {
			t.Errorf("after generation %d, want only the batch of the edited group to be stale", generation)
		}
	}
	if size := m.edits.recent.size + m.edits.older.size; size > 2*editsPerGeneration {
		t.Errorf("%d edits are remembered, want at most %d", size, 2*editsPerGeneration)
	}
}
