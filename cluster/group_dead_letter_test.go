package cluster

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// withTopics returns metadata at a feature level with the topics "dead", "table" (compacted) and "copy" (a mirror).
func withTopics(t *testing.T, level core.Level) *Metadata {
	m := NewMetadata(Options{Defaults: builtInDefaults()})
	m.Apply(&FeatureFinalize{level})
	for i, c := range []TopicCreate{{Name: "dead"}, {Name: "table", Overrides: []Setting{{"cleanup.policy", "compact"}}},
		{Name: "copy", Overrides: []Setting{{"mirror", "true"}}}} {
		c.Topic, c.Partitions, c.Leader = core.TopicID{byte(i + 1)}, 1, 1
		if _, err := m.Apply(&c); err != nil {
			t.Fatal(err)
		}
	}
	return m
}

func alterGroup(m *Metadata, group string, unset []string, set ...proto.TopicConfig) *proto.Error {
	c, err := m.PlanQueue(&proto.AlterQueueRequest{Group: group, Set: set, Unset: unset})
	if err == nil {
		_, err = m.Apply(c)
	}
	return err
}

func TestAGroupsRetryPolicyNeedsLevel9AndKeepsValuesThatLookLikeDefaults(t *testing.T) {
	for key, value := range map[string]string{"queue.max.deliveries": "5", "queue.backoff.ms": "0s",
		"queue.backoff.jitter.percent": "0", "dead.letter.topic": ""} {
		set := proto.TopicConfig{Key: key, Value: value}
		rejected(t, key, alterGroup(withTopics(t, core.LevelJobs-1), "g", nil, set), proto.CodeInvalidRequest, "level 9")
		m, restored := withTopics(t, core.LevelJobs), NewMetadata(Options{})
		rejected(t, key, alterGroup(m, "g", nil, proto.TopicConfig{Key: key, Value: "-1 !"}), proto.CodeInvalidConfig, key)
		if err := alterGroup(m, "g", nil, set); err != nil {
			t.Fatal(err)
		}
		if err := restored.Restore(m.AppendSnapshot(nil)); err != nil {
			t.Fatal(err)
		}
		if g := restored.View().QueueGroup("g"); g == nil || len(g.Overrides) != 1 || g.Overrides[key] != value {
			t.Errorf("want %s=%s after a restore, got %+v", key, value, g)
		}
		if err := alterGroup(m, "g", []string{key}); err != nil || m.View().QueueGroup("g") != nil {
			t.Errorf("want no settings after unsetting %s, got %+v and %v", key, m.View().QueueGroup("g"), err)
		}
	}
}

func TestAGroupsDeadLetterTopicMustBeWritable(t *testing.T) {
	m := withTopics(t, core.LevelJobs)
	for target, says := range map[string]string{"nowhere": "no such topic", "table": "compacted", "copy": "read-only mirror"} {
		rejected(t, target, alterGroup(m, "g", nil, deadLetter(target)), proto.CodeInvalidConfig, says)
	}
	if err := alterGroup(m, "g", nil, deadLetter("copy"), byMirror); err != nil {
		t.Errorf("a mirror cannot copy the setting: %v", err)
	}
	planned, err := m.PlanQueue(&proto.AlterQueueRequest{Group: "g", Set: []proto.TopicConfig{deadLetter("dead")}})
	if err != nil || remove(m, "dead") != nil {
		t.Fatalf("cannot plan the change and delete the topic: %v", err)
	}
	_, err = m.Apply(planned)
	rejected(t, "a topic that was deleted after planning", err, proto.CodeInvalidConfig, "no such topic")
}

func TestAGroupsDeadLetterTopicIsProtectedWhileInUse(t *testing.T) {
	original, m := withTopics(t, core.LevelJobs), NewMetadata(Options{Defaults: builtInDefaults()})
	for _, group := range []string{"a", "b"} {
		if err := alterGroup(original, group, nil, deadLetter("dead")); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Restore(original.AppendSnapshot(nil)); err != nil {
		t.Fatal(err)
	}
	rejected(t, "compaction", alter(m, "dead", nil, compacted), proto.CodeInvalidConfig, `queue group "a" and 1 more`)
	for _, group := range []string{"a", "b"} {
		rejected(t, "deletion", remove(m, "dead"), proto.CodeInvalidRequest, `queue group "`+group+`"`, "pulsectl queue alter")
		if err := alterGroup(m, group, []string{"dead.letter.topic"}); err != nil {
			t.Fatal(err)
		}
	}
	if err := remove(m, "dead"); err != nil {
		t.Errorf("cannot delete a topic that is no longer used: %v", err)
	}
}

func TestAGroupsDeadLetterTopicIsTieredOnceAnyTopicIs(t *testing.T) {
	m := newTieringMetadata(t, Options{Defaults: builtInDefaults()})
	applyAll(t, m, &FeatureFinalize{core.LevelJobs})
	for i, name := range []string{"orders", "early", "early.dead", "late", "local"} {
		create(t, m, name, topicID(byte(i+1)), 1)
	}
	for name, setting := range map[string]proto.TopicConfig{
		"early": deadLetter("early.dead"), "local": {Key: keyTiered, Value: "false"}} {
		if err := alter(m, name, nil, setting); err != nil {
			t.Fatal(err)
		}
	}
	// The shards learn of the new setting from Change.Tiered.
	wantTiered := func(c Command, want ...string) {
		t.Helper()
		change, err := m.Apply(c)
		var got []string
		for _, topic := range change.Tiered {
			if m.View().TopicByName(topic.Name).Config.Remote.Enabled {
				got = append(got, topic.Name)
			}
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%+v tiered %v with the error %v, want %v", c, got, err, want)
		}
	}
	use := func(group, topic string) Command { return &QueueAlter{group, []Setting{{"dead.letter.topic", topic}}} }
	wantTiered(use("a", "early"))
	wantTiered(&TopicAlter{Topic: topicID(1), Set: []Setting{{keyTiered, "true"}}}, "early", "early.dead")
	wantTiered(use("b", "late"), "late")
	wantTiered(use("c", "local"))

	m = withTopics(t, core.LevelJobs)
	wantTiered(use("a", "dead"))
	wantTiered(&TopicCreate{Topic: topicID(9), Name: "orders", Partitions: 1, Leader: 1,
		Overrides: []Setting{{keyTiered, "true"}}}, "dead")
}
