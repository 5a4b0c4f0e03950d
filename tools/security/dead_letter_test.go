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

func TestAGroupsDeadLetterTopicGivesNoNewAccess(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	dead := s.topic("dead")
	s.topic("payroll")
	const group, write = "manage on group:g", "produce on topic:dead"
	shop := s.user("shop", group, write, "consume on topic:shop", "consume on topic:dead")
	reader, owner := s.user("reader", group, "consume on topic:*"), s.user("owner", group, write, "manage on topic:*")
	alter := func(target string) *proto.AlterQueueRequest {
		return &proto.AlterQueueRequest{Group: "g", Set: []proto.TopicConfig{{Key: "dead.letter.topic", Value: target}}}
	}
	want := func(what string, want proto.Code) func(string, proto.Code) {
		return func(text string, got proto.Code) {
			if got != want {
				t.Errorf("%s: got %v (%s), want %v", what, got, text, want)
			}
		}
	}
	want("without access to all topics", proto.CodeNotAllowed)(s.ask(shop, alter(" dead")))
	want("without produce on the target", proto.CodeNotAllowed)(s.ask(reader, alter("dead")))
	want("no dead-letter topic", proto.CodeNone)(s.ask(shop, alter("")))
	want("following the topic", proto.CodeNone)(s.ask(shop, alter("@topic")))
	want("with both permissions", proto.CodeNone)(s.ask(owner, alter("dead")))
	for source, code := range map[string]proto.Code{"shop": proto.CodeNone, "payroll": proto.CodeNotAllowed,
		"future": proto.CodeNotAllowed} {
		var b proto.BatchBuilder
		b.Reset(proto.CodecNone)
		check(b.Append(&proto.Record{Headers: []proto.Header{{Key: []byte(proto.HeaderTopic), Value: []byte(source)}}}))
		want("a dead letter from "+source, code)(s.ask(shop, &proto.ProduceRequest{TopicID: dead, LeaderEpoch: -1,
			Acks: proto.AcksDurable, Batch: must(b.Build())}))
	}
}
