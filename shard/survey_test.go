package shard_test

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

func TestSurveyCoversOnlyServedPartitions(t *testing.T) {
	n := shardtest.New(t, 1)
	topic := n.Create("orders", 2)
	want := []proto.TopicPartition{{TopicID: topic.ID}, {TopicID: topic.ID, Partition: 1}}
	if shardtest.Clustered() {
		n.Depose(topic, 1)
		want = want[:1]
	}
	for _, kind := range []mail.RequestKind{mail.RequestGroupOffsets, mail.RequestQueues} {
		survey := &mail.Survey{Group: "unused"}
		n.One(mail.Request{Kind: kind, Version: 1, LeaderEpoch: -1, Body: survey})
		slices.SortFunc(survey.Served, func(a, b proto.TopicPartition) int { return int(a.Partition) - int(b.Partition) })
		if !slices.Equal(survey.Served, want) {
			t.Errorf("request kind %v covers %v, want %v", kind, survey.Served, want)
		}
	}
}
