package spec

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
)

func settingsOf(text string) map[string]string {
	settings := map[string]string{}
	for _, pair := range strings.Fields(text) {
		key, value, _ := strings.Cut(pair, "=")
		settings[key] = value
	}
	return settings
}

// topicWith describes a topic as a broker does that keeps messages for a week.
func topicWith(t *testing.T, own string) topicState {
	defaults := core.DefaultConfig(core.Machine{CPUs: 1, MemoryBytes: core.GiB})
	defaults.Retention.Time = 7 * 24 * time.Hour
	config, errs := core.ParseTopicConfig(settingsOf(own), defaults.TopicDefaults())
	if errs != nil {
		t.Fatal(errs)
	}
	topic := topicState{partitions: 1, replicas: 3, own: settingsOf(own), effective: map[string]string{}}
	for _, s := range config.List(nil) {
		topic.effective[s.Name] = s.Value
	}
	return topic
}

func TestWeakerProtectionIsALoss(t *testing.T) {
	for _, c := range []struct {
		own, wanted string
		loses       bool
	}{
		{"", "retention.ms=1d", false}, // the broker counts this loss
		{"remote.storage.enable=true", "", true},
		{"remote.storage.enable=true", "remote.storage.enable=true remote.log.copy.disable=true", true},
		{"", "remote.storage.enable=true local.retention.ms=1h", false},
		{"durability=sync", "durability=none", true},
		{"durability=none", "durability=sync", false},
	} {
		actual := &state{topics: map[string]topicState{"a": topicWith(t, c.own)}, defaults: topicWith(t, "").effective}
		plan := newPlanner(Cluster{Topics: map[string]Topic{"a": {Config: settingsOf(c.wanted)}}}, Options{}).plan(actual)
		if len(plan.Problems) > 0 || len(plan.Changes) != 1 || (plan.Changes[0].Loss != "") != c.loses {
			t.Errorf("from %q to %q, the plan is %+v, want one change that loses data: %v", c.own, c.wanted, plan, c.loses)
		}
	}
}

func TestAnUnknownDefaultMayLoseData(t *testing.T) {
	actual := &state{topics: map[string]topicState{"a": topicWith(t, "durability=sync")}}
	plan := newPlanner(Cluster{Topics: map[string]Topic{"a": {}}}, Options{}).plan(actual)
	if len(plan.Changes) != 1 || !strings.Contains(plan.Changes[0].Loss, "the broker's default") {
		t.Errorf("the plan is %+v, want one change that warns of the default", plan)
	}
}

func TestOnlyFewerReplicasLoseData(t *testing.T) {
	for replicas, loses := range map[uint16]bool{1: true, 5: false} {
		actual := &state{topics: map[string]topicState{"a": topicWith(t, "")}}
		plan := newPlanner(Cluster{Topics: map[string]Topic{"a": {Replicas: &replicas}}}, Options{}).plan(actual)
		if len(plan.Changes) != 1 || (plan.Changes[0].Loss != "") != loses {
			t.Errorf("from 3 to %d replicas, the plan is %+v, want one change that loses data: %v", replicas, plan, loses)
		}
	}
}

// The broker tiers a tiered topic's dead-letter topic by giving it an override.
func TestTieringOfADeadLetterTopicIsNotDrift(t *testing.T) {
	const own = "remote.storage.enable=true dead.letter.topic=dead"
	actual := &state{topics: map[string]topicState{"a": topicWith(t, own), "dead": topicWith(t, "remote.storage.enable=true")}}
	plan := newPlanner(Cluster{Topics: map[string]Topic{"a": {Config: settingsOf(own)}, "dead": {}}}, Options{}).plan(actual)
	if len(plan.Changes)+len(plan.Problems) > 0 {
		t.Errorf("the plan is %+v, want an empty one", plan)
	}
}

// A mirror turns defaults into overrides, so after a promotion no topic reveals the broker's default.
func TestAPromotedTopicsOverrideIsNeverIgnoredSilently(t *testing.T) {
	topic := topicWith(t, "retention.ms=1h")
	topic.promoted = true
	options := Options{Mirrored: func(string) bool { return true }}
	plan := newPlanner(Cluster{Topics: map[string]Topic{"a": {}}}, options).plan(&state{topics: map[string]topicState{"a": topic}})
	if !strings.Contains(fmt.Sprintf("%+v", plan), "retention.ms") {
		t.Errorf("the plan is %+v, want it to report retention.ms", plan)
	}
}
