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
		n.One(mail.Request{Kind: kind, LeaderEpoch: -1, Body: survey})
		slices.SortFunc(survey.Served, func(a, b proto.TopicPartition) int { return int(a.Partition) - int(b.Partition) })
		if !slices.Equal(survey.Served, want) {
			t.Errorf("request kind %v covers %v, want %v", kind, survey.Served, want)
		}
	}
}

func sendSurvey(n *shardtest.Node, group string) {
	n.Send(&mail.Request{Kind: mail.RequestGroupOffsets, LeaderEpoch: -1, Body: &mail.Survey{Group: group}})
}

func TestSurveysRunInSlices(t *testing.T) {
	n := shardtest.New(t, 1)
	partitions := n.Create("orders", 5).Partitions
	for _, p := range partitions {
		n.Own(p.ID, "all", 1)
	}
	n.Own(partitions[0].ID, "one", 1)
	n.SlowCPU()
	sendSurvey(n, "all")
	sendSurvey(n, "one")
	if n.Turn(); len(n.Responses()) > 0 || !n.Machines[0].Busy() {
		t.Fatal("want no response and a busy shard after the first slice")
	}
	n.Drop(partitions[4].ID)
	n.RunUntilIdle()
	var got []int
	for _, r := range n.Responses() {
		got = append(got, len(r.Body.([]mail.CommittedOffsetState)))
	}
	if want := []int{4, 1}; !slices.Equal(got, want) {
		t.Errorf("the surveys found %v offsets, want %v", got, want)
	}
}

func TestShutdownRejectsUnfinishedSurveys(t *testing.T) {
	n := shardtest.New(t, 1)
	n.Create("orders", 5)
	n.SlowCPU()
	sendSurvey(n, "a")
	sendSurvey(n, "b")
	n.Turn()
	n.Machines[0].Stop()
	n.Turn()
	if got := n.Responses(); len(got) != 2 || got[0].Err == nil || got[1].Err == nil {
		t.Errorf("got %+v, want two errors", got)
	}
}
