package main

import (
	"context"
	"errors"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process"
)

// The trim topic has a TTL and one partition. Each of its three messages has a different fate.
const (
	trimmedOffset = iota
	expiredOffset
	keptOffset
)

func (a *application) trimTopic() string { return a.name + ".trim" }

func (a *application) setUpTrim() {
	topic := a.trimTopic()
	send := func() { must(a.producer.Send(a.ctx, &pulsemq.Message{Topic: topic, Value: []byte("message")})) }
	setTTL := func(ttl string) {
		must(a.admin.AlterTopic(a.ctx, topic, pulsemq.TopicChange{Set: map[string]string{"message.ttl.ms": ttl}, AllowDataLoss: true}))
	}
	a.createTopic(topic, 1, map[string]string{"queue.ack.timeout.ms": "1s"})
	send()
	send()
	must(a.admin.DeleteRecords(a.ctx, topic, 0, expiredOffset))
	setTTL("1ms")
	a.await("stuck retention", func() error {
		p := must(a.admin.DescribeTopic(a.ctx, topic)).Partitions[0]
		return process.Want(p.LogStartOffset == keptOffset, "the expired message is still there: %+v", p)
	})
	setTTL("2d")
	send()
}

// checkTrim checks that a consumer gets an error for the trimmed message, but none for the expired one.
func (a *application) checkTrim() {
	if err := a.pollTrimTopic(expiredOffset); err != nil {
		fail("false trim", "a consumer at the expired offset got %v, want the next message", err)
	}
	// Mirrors, backups and releases before 0.8 don't record that the message was trimmed.
	if a.route == "restart" || a.route == "bucket" {
		if err := a.pollTrimTopic(trimmedOffset); !errors.Is(err, pulsemq.ErrOffsetOutOfRange) {
			fail("hidden trim", "a consumer at the trimmed offset got %v, want OFFSET_OUT_OF_RANGE", err)
		}
	}
}

func (a *application) pollTrimTopic(offset int64) error {
	ctx, cancel := context.WithTimeout(a.ctx, patience)
	defer cancel()
	consumer := must(a.client.NewConsumer())
	defer consumer.Close()
	check(consumer.AssignTopic(ctx, a.trimTopic(), pulsemq.StartOffset(offset)))
	_, err := consumer.Poll(ctx)
	return err
}
