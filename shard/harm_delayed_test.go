package shard_test

import (
	"testing"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/shardtest"
)

// delay stores five messages that are due in an hour. It returns the partition in which they wait.
func (s harmScene) delay(topic string) core.PartitionID {
	name := proto.ScheduleTopic(topic)
	s.One(mail.Request{Kind: mail.RequestAdmin, Body: &proto.MetadataRequest{Names: []string{name}}})
	id := s.View.TopicByName(name).Partitions[0].ID
	s.Clock.Advance(20 * time.Millisecond)
	s.RunUntilIdle()

	var b proto.BatchBuilder
	b.UseAttributes()
	due := proto.Attributes{DeliverAt: s.Clock.Wall/1e6 + time.Hour.Milliseconds()}
	for range 5 {
		b.Append(&proto.Record{Key: []byte("k"), Value: []byte("v"), Headers: due.AppendHeaders(nil, nil)})
	}
	batch, _ := b.Build()
	if err := s.One(s.ProduceBatch(id, batch)).Err; err != nil {
		s.T.Fatal(err)
	}
	return id
}

func TestHarmToDelayedMessages(t *testing.T) {
	for _, c := range []struct{ before, change, harm string }{
		{"", "message.ttl.ms=3600", "make up to 5 delayed messages expire sooner"},
		{"queue.expired=dead-letter", "-queue.expired", "drop up to 5 delayed messages on expiry, without a dead letter"},
		{"", "cleanup.policy=compact", "let compaction delete up to 5 delayed messages sooner"},
		{"", "retention.ms=1s retention.bytes=1MiB queue.max.deliveries=1 partitions=2", ""},
		{"", "group filter=key=z", "skip up to 5 delayed messages"},
		{"group filter=key=z", "group -filter", "skip or add jobs in 1 partition where the group has started"},
		{"group order=key", "group -order", "let newer jobs with the same key overtake up to 5 delayed messages"},
		{"", "group queue.max.deliveries=1", ""},
	} {
		t.Run(c.change, func(t *testing.T) {
			s := newHarmScene(t, "")
			if c.before != "" {
				s.confirm(c.before)
			}
			s.start().Disconnect()
			s.delay("jobs")
			s.Create("other", 1)
			s.delay("other")
			s.wantHarm(c.change, c.harm)
		})
	}
}

func TestDelayedMessagesCountAfterARestart(t *testing.T) {
	s := newHarmScene(t, "")
	s.delay("jobs")
	shardtest.PowerLoss(s.Node)
	s.wantHarm("message.ttl.ms=1h", "make up to 5 delayed messages expire sooner")
}

func TestCanceledMessagesDoNotCount(t *testing.T) {
	s := newHarmScene(t, "")
	cancel := &proto.CancelScheduledRequest{Matches: []proto.ScheduledMatch{{Value: []byte("k")}}}
	if err := s.One(mail.Request{Kind: mail.RequestSchedule, Partition: s.delay("jobs"), LeaderEpoch: -1, Body: cancel}).Err; err != nil {
		t.Fatal(err)
	}
	s.wantHarm("message.ttl.ms=1h", "")
}
