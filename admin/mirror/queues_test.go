package mirror

import (
	"maps"
	"slices"
	"strings"
	"testing"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
)

func TestAGroupsRetryPolicyIsCopiedEvenBeforeItsDeadLetterTopic(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("dead", 1)
	must(t, source.admin.AlterQueue(source.ctx, "workers", pulsemq.QueueChange{
		Set: map[string]string{"queue.max.deliveries": "2", "dead.letter.topic": "dead"}}))
	m := newMirror(source, destination, Options{})
	copySettings := func(wantTarget string) error {
		t.Helper()
		copyErr := m.copyQueueSettings(source.ctx, "workers", nil, nil)
		entries, err := destination.admin.QueueConfig(destination.ctx, "workers")
		must(t, err)
		got := map[string]string{}
		for _, e := range entries {
			got[e.Key] = e.Value
		}
		if got["queue.max.deliveries"] != "2" || got[keyDeadLetter] != wantTarget {
			t.Fatalf("want 2 attempts and the dead-letter topic %q, got %v and %v", wantTarget, got, copyErr)
		}
		return copyErr
	}
	if err := copySettings(core.FollowTopic); err == nil || !strings.Contains(err.Error(), "no such topic") {
		t.Errorf("want the missing topic to be reported, got %v", err)
	}
	destination.create("dead", 1, "mirror=true")
	must(t, copySettings("dead"))
	must(t, source.admin.AlterQueue(source.ctx, "workers", pulsemq.QueueChange{Set: map[string]string{keyDeadLetter: ""}}))
	must(t, copySettings(""))
}

func TestAGroupsUnmirroredDeadLetterTopicDoesNotStopAPromotion(t *testing.T) {
	source, destination := startMirrored(t)
	source.create("dead", 1)
	_, err := source.admin.CreateQueue(source.ctx, pulsemq.QueueSpec{Name: "t", Group: "workers", KeepTopic: true,
		GroupConfig: map[string]string{"queue.max.deliveries": "2", keyDeadLetter: "dead"}})
	must(t, err)
	m := newMirror(source, destination, Options{})
	p, err := m.Promote(source.ctx, promptly(func(obstacles []Obstacle) {
		for _, o := range obstacles {
			if strings.Contains(o.Text, keyDeadLetter) {
				t.Fatalf("the promotion waits: %s", o.Text)
			}
		}
	}))
	if must(t, err); !p.Executed || len(p.Groups) != 1 {
		t.Fatalf("want the topic and its group to be promoted, got %+v", p)
	}
	entries, err := destination.admin.QueueConfig(destination.ctx, "workers")
	must(t, err)
	entries = slices.DeleteFunc(entries, func(e pulsemq.QueueConfigEntry) bool { return !e.Changed })
	if len(entries) != 1 || entries[0].Key != "queue.max.deliveries" {
		t.Errorf("want only the attempts to be copied, got %+v", entries)
	}
	if !strings.Contains(m.logged(), "dead.letter.topic=dead") {
		t.Error("want a warning about the setting that was left out")
	}
}

func TestOnlyOverridesAreSentToADestinationThatDoesNotKnowThem(t *testing.T) {
	source := map[string]string{"order": "none", "queue.max.deliveries": "2", "queue.backoff.ms": core.FollowTopic}
	got := changedQueueSettings(source, []pulsemq.QueueConfigEntry{{Key: "order", Value: "none"}})
	if want := map[string]string{"queue.max.deliveries": "2"}; !maps.Equal(got, want) {
		t.Errorf("got the changes %v, want %v", got, want)
	}
}

func TestEachNewFilterIsCopiedWithItsBacklogSetting(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	m := newMirror(source, destination, Options{})
	for _, want := range []map[string]string{
		{"filter": "key=a", "filter.backlog": "drop"},
		{"filter": "key=b", "filter.backlog": "drop"},
		{"filter": "key=c", "filter.backlog": "keep"},
	} {
		// CreateQueue sends only the settings that differ, as the mirror does.
		_, err := source.admin.CreateQueue(source.ctx, pulsemq.QueueSpec{Name: "t", Group: "workers", KeepTopic: true, GroupConfig: want,
			Update: true, AllowDataLoss: true})
		must(t, err)
		must(t, m.copyQueueSettings(source.ctx, "workers", nil, nil))
		for name, site := range map[string]*fixture{"source": source, "destination": destination} {
			entries, err := site.admin.QueueConfig(site.ctx, "workers")
			must(t, err)
			for _, e := range entries {
				if value, named := want[e.Key]; named && e.Value != value {
					t.Errorf("after the change to %v, the %s has %s=%s", want, name, e.Key, e.Value)
				}
			}
		}
	}
}
