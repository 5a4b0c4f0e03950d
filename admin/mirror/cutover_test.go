package mirror

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

func TestKafkaToolsDoNotEndAMirror(t *testing.T) {
	_, destination := startMirrored(t)
	client := destination.kafkaClient()
	described, err := (&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t"}}}).RequestWith(destination.ctx, client)
	must(t, err)
	for _, c := range described.Resources[0].Configs {
		if core.IsMirrorSetting(c.Name) && c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			t.Errorf("%s is listed as an override", c.Name)
		}
	}
	for _, key := range []string{keyMirror, keySource} {
		altered, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete}}}}}).RequestWith(destination.ctx, client)
		if must(t, err); altered.Resources[0].ErrorCode != kerr.InvalidConfig.Code || destination.setting("t", keyMirror) != "true" {
			t.Errorf("got %+v, want the topic to stay a mirror", altered.Resources[0])
		}
	}
}

func TestPromotionFailsWhileASelectedTopicIsNotCopied(t *testing.T) {
	source, destination := startMirrored(t)
	for cluster, remedy := range []string{"mirror run", "ordinary topic"} {
		[]*fixture{source, destination}[cluster].create("other", 1)
		[]*fixture{source, destination}[cluster].produce("other", 0, "message")
		_, err := newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
		if err == nil || !strings.Contains(err.Error(), remedy) || destination.setting("t", keyMirror) != "true" {
			t.Fatalf("got %v, want an error with %q and no promotion", err, remedy)
		}
	}
	_, err := newMirror(source, destination, Options{Topics: Select(nil, []string{"other"})}).Promote(source.ctx, promptly(nil))
	must(t, err)
	if _, err := newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil)); err == nil {
		t.Error("want the last phase of the cutover to fail too")
	}
}

func TestTheLimitOnTimestampsIsRaisedToTheSources(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("lenient", 1, keyAhead+"=unlimited")
	source.create("strict", 1, keyAhead+"=1s")
	runMirror(source, destination, Options{}).awaitCheckpoint()
	if lenient, strict := destination.setting("lenient", keyAhead), destination.setting("strict", keyAhead); lenient != "unlimited" ||
		strict == source.setting("strict", keyAhead) {
		t.Errorf("the limits are %s and %s, want unlimited and the default", lenient, strict)
	}
}

func TestCompressionOnTheBrokerCausesOneWarning(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("plain", 1)
	source.create("logs", 1, core.KafkaSettingPrefix+"compression.type=zstd")
	m := runMirror(source, destination, Options{})
	if m.awaitRounds(checkRounds + 2); strings.Count(m.logged(), "compression.type=") != 1 {
		t.Error("want one warning, about the topic logs")
	}
}

func TestAPartialMirrorIsPromotedWithoutItsFlags(t *testing.T) {
	source, destination := startMirrored(t)
	source.create("unmirrored", 1)
	destination.create("unmirrored", 1)
	source.create("__canary", 1)
	named := Options{Topics: Select([]string{"t", "unmirrored"}, nil)}
	if _, err := newMirror(source, destination, named).Promote(source.ctx, promptly(nil)); err == nil {
		t.Fatal("want an error for a topic that the promotion names")
	}
	p, err := newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
	if must(t, err); !p.Executed || len(p.NotMirrored) != 2 {
		t.Errorf("got %+v, want a promotion that leaves out two topics", p)
	}
}

func TestAPromotionUsesItsOwnPatternsIfTheMirrorStoredNone(t *testing.T) {
	source, destination := startMirrored(t)
	source.create("t2", 1)
	destination.alter("t", pulsemq.TopicChange{Unset: []string{keySelection}})
	_, err := newMirror(source, destination, Options{Topics: Select([]string{"t*"}, nil)}).Promote(source.ctx, promptly(nil))
	if !strings.Contains(errorText(err), "has not been copied") {
		t.Errorf("got %v, want an error about the topic t2", err)
	}
	_, err = newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
	must(t, err)
}

// wantStoredBy checks the offset below which a promoted topic's messages count as stored by some time.
func (s *fixture) wantStoredBy(topic string, by time.Time, want core.Offset) {
	s.t.Helper()
	state := core.MirrorState{SourceAges: s.setting(topic, keyAges)}
	if got := state.StoredBy(0, 0, func(at int64) bool { return at <= by.UnixNano() }); got != want {
		s.t.Errorf("topic %s has the ages %q, want offset %d at %d", topic, state.SourceAges, want, by.UnixMilli())
	}
}

func (s *fixture) awaitAges(topic string) {
	s.t.Helper()
	processtest.Eventually(s.t, func() bool { return s.setting(topic, keyAges) != core.SourceAgesPending })
}

func TestAForcedPromotionKeepsTheAgesOfCopiedMessages(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	source.create("t", 1, "retention.ms=7d")
	backfill := &kgo.Record{Topic: "t", Timestamp: time.Now().AddDate(0, 0, -5)}
	must(t, source.kafkaClient().ProduceSync(source.ctx, backfill).FirstErr())
	source.begin("t", "never copied")
	m := runMirror(source, destination, Options{})
	destination.awaitBounds("t", "0-1")
	destination.awaitAges("t")
	m.stop()
	destination.wantStoredBy("t", time.Now(), 0)
	destination.force()
	destination.wantStoredBy("t", time.Now(), 1)
	destination.wantStoredBy("t", time.Now().AddDate(0, 0, -1), 0) // PulseMQ's retention ignores timestamps
}

func TestAPromotionReadsTheAgesOfABacklogThatItCopies(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	changes := map[string]pulsemq.TopicChange{
		"behind":  {Set: map[string]string{keyCaughtUp: timeText(time.Now().AddDate(0, 0, -1))}},
		"earlier": {Unset: []string{keyAges}},
		"history": {Set: map[string]string{keyKeepHistory: "true"}},
		"own":     {Set: map[string]string{keyOwnSettings: "retention.ms"}},
		"largest": {Set: map[string]string{keyAges: core.SourceAgesPending + strings.Repeat(" 1:1", core.SourceAgesBytesMax/4-4)}},
	}
	for topic := range changes {
		source.create(topic, 1, "retention.ms=7d")
		source.produce(topic, 0, "a")
	}
	m := runMirror(source, destination, Options{})
	m.awaitCheckpoint()
	for topic := range changes {
		destination.awaitAges(topic)
	}
	m.stop()
	for topic, change := range changes {
		destination.alter(topic, change)
		source.produce(topic, 0, "b")
	}
	_, err := newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
	must(t, err)
	for topic, want := range map[string]core.Offset{"behind": 2, "earlier": 0, "history": 0, "own": 0, "largest": 1} {
		destination.wantStoredBy(topic, time.Now(), want)
	}
}

func TestAgesNeedASourceWhoseRetentionIsKnown(t *testing.T) {
	for key, want := range map[string]bool{keyDeadLetter: true, "file.delete.delay.ms": true, "redpanda.remote.delete": false} {
		if _, known := retentionBase(map[string]string{"retention.ms": "604800000", key: ""}); known != want {
			t.Errorf("a source with the setting %s is known: %v, want %v", key, known, want)
		}
	}
}
