package security

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func TestASharedDeadLetterTopicKeepsItsSourcesApart(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	dead := s.topic("dead")
	creator := s.user("creator", "manage on topic:*", "produce on topic:dead")
	shop := s.user("shop", "produce on topic:dead", "consume on topic:shop")
	for source, want := range map[string]proto.Code{"shop": proto.CodeNone,
		"payroll": proto.CodeNotAllowed} {
		s.ask(creator, &proto.CreateTopicRequest{Name: source, Partitions: 1,
			Configs: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "dead"}}})
		var b proto.BatchBuilder
		b.Reset(proto.CodecNone)
		check(b.Append(&proto.Record{Headers: []proto.Header{
			{Key: []byte(proto.HeaderTopic), Value: []byte(source)}}}))
		if text, got := s.ask(shop, &proto.ProduceRequest{TopicID: dead, LeaderEpoch: -1,
			Acks: proto.AcksDurable, Batch: must(b.Build())}); got != want {
			t.Errorf("a dead letter from %s: got %v (%s), want %v", source, got, text, want)
		}
	}
}
