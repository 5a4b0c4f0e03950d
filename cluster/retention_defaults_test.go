package cluster

import (
	"bytes"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func TestALowerRetentionDefaultNeverAppliesToExistingTopics(t *testing.T) {
	high, low := RetentionDefaults{30 * core.Day, core.SizeUnlimited}, RetentionDefaults{time.Second, core.MiB}
	optionsOf := func(r RetentionDefaults) Options {
		o := Options{Defaults: builtInDefaults()}
		o.Defaults.RetentionTime, o.Defaults.RetentionBytes = r.Time, r.Bytes
		return o
	}
	want := func(when string, m *Metadata, name string, r RetentionDefaults) {
		t.Helper()
		c := m.View().TopicByName(name).Config
		if got := (RetentionDefaults{c.RetentionTime, c.RetentionBytes}); got != r {
			t.Errorf("%s, topic %s has %v, want %v", when, name, got, r)
		}
	}
	log := []Command{&FeatureFinalize{core.LevelSafeDefaults}, &high,
		&TopicCreate{Topic: topicID(1), Name: "old", Partitions: 1},
		&TopicCreate{Topic: topicID(2), Name: "own", Partitions: 1, Overrides: []Setting{{"retention.ms", "1h"}}},
		&low, &TopicCreate{Topic: topicID(3), Name: "new", Partitions: 1}}
	const lowered = 4
	replay := func(configured RetentionDefaults, commands []Command) *Metadata {
		m := NewMetadata(optionsOf(configured))
		for _, c := range commands {
			stored, err := ParseCommand(AppendCommand(nil, c))
			if err != nil {
				t.Fatal(err)
			}
			applyAll(t, m, stored)
		}
		return m
	}

	for end := lowered; end <= len(log); end++ { // a crash or a failed write can end the log anywhere
		replayed, restored := replay(low, log[:end]), NewMetadata(optionsOf(low))
		snapshot := replay(high, log[:end]).AppendSnapshot(nil)
		if err := restored.Restore(snapshot); err != nil || !bytes.Equal(snapshot, replayed.AppendSnapshot(nil)) {
			t.Fatalf("after %d commands, the snapshot depends on the configuration, or is invalid: %v", end, err)
		}
		object, err := ParseRemoteSnapshot(replayed.AppendRemoteSnapshot(nil), optionsOf(low))
		if err != nil {
			t.Fatal(err)
		}
		for when, m := range map[string]*Metadata{"after a replay": replayed, "after a snapshot": restored,
			"after a restore from the bucket": object.State.RestoredFor("other", NodeRegister{Node: 1}, time.Unix(1e9, 0))} {
			want(when, m, "old", high)
			want(when, m, "own", RetentionDefaults{time.Hour, high.Bytes})
			if m = m.Clone(); m.RetentionUnrecorded() { // as the next startup does
				applyAll(t, m, new(m.ConfiguredRetention()))
			}
			applyAll(t, m, &TopicCreate{Topic: topicID(4), Name: "later", Partitions: 1})
			want(when+" and a startup", m, "old", high)
			if end > lowered { // before that, a restore keeps the defaults that were in effect
				want(when+" and a startup", m, "later", low)
			}
		}
		if got := restored.RetentionUnrecorded(); got != (end == lowered) {
			t.Errorf("after %d commands, RetentionUnrecorded is %v", end, got)
		}
	}
	want("with the lower default", replay(low, log), "new", low)
	want("with a raised default", replay(high, log), "new", high)

	earlier := replay(low, []Command{&FeatureFinalize{core.LevelSafeDefaults - 1}})
	if earlier.RetentionUnrecorded() || earlier.Allowed(&low) == nil {
		t.Error("the defaults are recorded while an older release may still start on this data")
	}
}
