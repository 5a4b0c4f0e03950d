package mirror

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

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
