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
	altered, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: keyMirror, Op: kmsg.IncrementalAlterConfigOpDelete}}}}}).RequestWith(destination.ctx, client)
	if must(t, err); altered.Resources[0].ErrorCode != kerr.InvalidConfig.Code || destination.setting("t", keyMirror) != "true" {
		t.Errorf("got %+v, want the topic to stay a mirror", altered.Resources[0])
	}
}

func TestPromotionFailsWhileASelectedTopicIsNotCopied(t *testing.T) {
	source, destination := startMirrored(t)
	for cluster, remedy := range []string{"mirror run", "ordinary topic"} {
		[]*fixture{source, destination}[cluster].create("other", 1)
		_, err := newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
		if err == nil || !strings.Contains(err.Error(), remedy) || destination.setting("t", keyMirror) != "true" {
			t.Fatalf("got %v, want an error with %q and no promotion", err, remedy)
		}
	}
	_, err := newMirror(source, destination, Options{Topics: Select(nil, []string{"other"})}).Promote(source.ctx, promptly(nil))
	must(t, err)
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

func TestPromotionStoresWhenTheSourceWouldExpireMessages(t *testing.T) {
	source, destination := startFixture(t), startFixture(t)
	now := time.Now()
	for _, topic := range []string{"pulsemq", "kafka", "earlier"} {
		source.create(topic, 1, "retention.ms=7d")
		for _, days := range []int{5, 3, 1} {
			must(t, source.kafkaClient().ProduceSync(source.ctx, &kgo.Record{Topic: topic, Timestamp: now.AddDate(0, 0, -days)}).FirstErr())
		}
	}
	m := runMirror(source, destination, Options{})
	m.awaitCheckpoint()
	m.stop()
	destination.alter("earlier", pulsemq.TopicChange{Unset: []string{keyAges}})
	m.source.isPulseMQ.Store(false)
	must(t, m.storeAgesOf(source.ctx, "kafka", &checkpoint{watermarks: map[partitionKey]int64{{"kafka", 0}: 3}}))
	_, err := newMirror(source, destination, Options{}).Promote(source.ctx, promptly(nil))
	must(t, err)
	for topic, want := range map[string][2]core.Offset{"pulsemq": {0, 3}, "kafka": {2, 3}, "earlier": {0, 0}} {
		s := core.MirrorState{SourceAges: destination.setting(topic, keyAges)}
		for i, by := range []time.Time{now.AddDate(0, 0, -2), time.Now()} {
			if got := s.StoredBy(0, func(at int64) bool { return at <= by.UnixNano() }); got != want[i] {
				t.Errorf("topic %s has the ages %q, want offset %d at %d", topic, s.SourceAges, want[i], by.UnixMilli())
			}
		}
	}
}
