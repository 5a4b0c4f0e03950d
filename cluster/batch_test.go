package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// batchScene returns a state with the topics "kept" and "old", and commands that change it in every way that a batch can.
func batchScene(t *testing.T, level core.Level) (*Metadata, []Command) {
	m := NewMetadata(Options{})
	applyAll(t, m, &FeatureFinalize{level}, &TopicCreate{Topic: core.TopicID{1}, Name: "kept", Partitions: 1, Replicas: 1},
		&TopicCreate{Topic: core.TopicID{2}, Name: "old", Partitions: 2, Replicas: 1})
	roles := access.Alteration{InBatch: true}
	for i := range access.ChangesMax + 1 {
		roles.Changes = append(roles.Changes, proto.AccessChange{Op: proto.AccessOpCreate, Principal: fmt.Sprint("role:", i)})
	}
	return m, []Command{
		&TopicCreate{Topic: core.TopicID{3}, Name: "dead", Partitions: 1, Replicas: 1},
		&TopicAlter{Topic: core.TopicID{1}, Partitions: 3, Set: []Setting{{"dead.letter.topic", "dead"}}},
		&FactorSet{Topic: core.TopicID{3}, Replicas: 2},
		&QueueAlter{"g", []Setting{{"order", "key"}}},
		&TopicDelete{Topic: core.TopicID{2}},
		&AccessAlter{roles},
	}
}

// applyStored applies a batch as a node does that reads it from the log.
func applyStored(t *testing.T, m *Metadata, commands []Command) (Change, *proto.Error) {
	c, err := ParseCommand(AppendCommand(nil, &Batch{Commands: commands}))
	if err != nil {
		t.Fatal(err)
	}
	return m.Apply(c)
}

func TestABatchReportsEachTopicInItsFinalState(t *testing.T) {
	m, commands := batchScene(t, core.LevelSafeDefaults)
	change, err := applyStored(t, m, commands)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, c := range change.ByTopic() {
		got = append(got, fmt.Sprintf("%s: %d to %d partitions, %d replicas, deleted %v, configured %v",
			c.Topic.Name, c.PartitionsBefore, len(c.Topic.Partitions), c.Topic.Replicas, c.Deleted, c.Configured))
	}
	want := []string{
		"old: 2 to 2 partitions, 1 replicas, deleted true, configured false",
		"dead: 0 to 1 partitions, 2 replicas, deleted false, configured false",
		"kept: 1 to 3 partitions, 1 replicas, deleted false, configured true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the effects are %q, want %q", got, want)
	}
	if m.View().QueueGroup("g") == nil || m.access.Entry(fmt.Sprint("role:", access.ChangesMax)) == nil {
		t.Error("the group or the last role is missing")
	}
}

func TestARejectedCommandUndoesItsWholeBatch(t *testing.T) {
	_, commands := batchScene(t, core.LevelSafeDefaults)
	rejected := &TopicDelete{Topic: core.TopicID{9}}
	for at := range len(commands) + 1 {
		m, _ := batchScene(t, core.LevelSafeDefaults)
		unchanged := m.Clone()
		_, _ = unchanged.Apply(rejected) // it raises only the epoch
		_, err := applyStored(t, m, slices.Insert(slices.Clone(commands), at, Command(rejected)))
		if err == nil || !bytes.Equal(m.AppendSnapshot(nil), unchanged.AppendSnapshot(nil)) {
			t.Errorf("with a rejected command at %d, the error is %v, want one and no change", at, err)
		}
	}
}

func TestABatchNeedsItsFeatureLevel(t *testing.T) {
	m, commands := batchScene(t, core.LevelSafeDefaults-1)
	if _, err := applyStored(t, m, commands); err == nil || m.View().TopicByName("dead") != nil {
		t.Errorf("the error is %v, want one and no change", err)
	}
}

func TestABatchCannotContainOtherCommands(t *testing.T) {
	for _, inner := range []Command{new(Batch), new(ProducerReserve)} {
		if _, err := ParseCommand(AppendCommand(nil, &Batch{Commands: []Command{inner}})); !errors.Is(err, ErrCommandMalformed) {
			t.Errorf("a batch with a %T has the error %v, want it to be malformed", inner, err)
		}
	}
}
