package security

import (
	"testing"

	"github.com/pulsemq/pulsemq/proto"
)

func TestASharedDeadLetterTopicKeepsItsSourcesApart(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	dead := s.topic("dead")
	creator := s.user("creator", "manage on topic:*", "consume on topic:*", "produce on topic:dead")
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
	reader, owner := s.user("reader", group, "consume on topic:*"), s.user("owner", group, write, "consume on topic:*")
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
	want("no dead-letter topic", proto.CodeNotAllowed)(s.ask(shop, alter("")))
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

func TestAManagerCannotMakeJobsFlowToItself(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	s.topic("dead")
	s.topic("payroll")
	const manage, write, read = "manage on topic:*", "produce on topic:dead", "consume on topic:dead"
	tuner, owner := s.user("tuner", manage, write, read, "manage on group:*"), s.user("owner", manage, write, "consume on topic:payroll")
	set := func(key, value string) *proto.AlterTopicRequest {
		return &proto.AlterTopicRequest{Name: "payroll", Set: []proto.TopicConfig{{Key: key, Value: value}}}
	}
	redirect, expire := set("dead.letter.topic", "dead"), set("message.ttl.ms", "1h")
	s.expectDenied(true, tuner, redirect, &proto.CreateTopicRequest{Name: "future", Partitions: 1, Configs: redirect.Set},
		&proto.AlterQueueRequest{Group: "g", Set: redirect.Set})
	s.expectDenied(false, owner, redirect)
	s.expectDenied(true, tuner, expire, set("queue.expired", "dead-letter"), set("queue.max.deliveries", "1"),
		set("queue.ack.timeout.ms", "1s"), &proto.AlterTopicRequest{Name: "payroll", Unset: []string{"dead.letter.topic"}})
	s.expectDenied(false, tuner, redirect, set("retention.ms", "30d")) // the first one changes nothing
	s.expectDenied(false, s.user("operator", manage), expire)
}

func TestAFormerDeadLetterTopicStaysClosed(t *testing.T) {
	t.Parallel()
	s := prepare(t).start()
	fetch := requests("dead", s.topic("dead"))[proto.CommandFetch]
	s.addACLs("deny User:app read on topic:payroll")
	app, team := s.user("app", everyGrant...), s.user("team", everyGrant...)
	s.expectDenied(false, team, &proto.CreateTopicRequest{Name: "payroll", Partitions: 1,
		Configs: []proto.TopicConfig{{Key: "dead.letter.topic", Value: "dead"}}})
	s.expectDenied(false, app, &proto.DeleteTopicRequest{Name: "payroll"})
	s.expectDenied(true, app, fetch)
	s.change(proto.AccessOpGrant, "user:app", "consume on topic:dead")
	s.expectDenied(false, app, fetch)
}
