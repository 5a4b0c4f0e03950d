package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// temporary starts the name of every topic, group and client that is used only once.
const temporary = "temp-"

// kept is how many temporary topics or queue groups survive a cleanup.
const kept = 2

// useTemporaryTopic leaves a new topic with a dead job. Some topics are tiered, or have a scheduled message.
func (l *load) useTemporaryTopic(ctx context.Context, n int) error {
	name := fmt.Sprintf("%stopic-%08d", temporary, n)
	_, err := l.admin.CreateTopic(ctx, pulsemq.TopicSpec{Name: name, Partitions: 1, Config: map[string]string{
		"remote.storage.enable": fmt.Sprint(n%3 == 0), "remote.restore.point.ms": "10s", "retention.ms": "10s"}})
	if err != nil {
		return err
	}
	worker, err := l.source.NewQueueConsumer(name, pulsemq.QueueTopics(name), pulsemq.QueueStart(pulsemq.StartEarliest()))
	if err != nil {
		return err
	}
	defer worker.Close(ctx)
	messages := []*pulsemq.Message{{Topic: name, ID: name, Value: payload(200)}}
	if n%3 == 1 { // a large batch bypasses the journal, so the topic gets files
		messages[0].Value = payload(200 << 10)
	}
	if n%4 == 0 {
		messages = append(messages, &pulsemq.Message{Topic: name, Value: payload(200), Delay: time.Hour})
	}
	if err := l.send(ctx, messages); err != nil {
		return err
	}
	return rejectOne(ctx, worker)
}

func rejectOne(ctx context.Context, worker *pulsemq.QueueConsumer) error {
	job, err := worker.Poll(ctx)
	if err != nil {
		return err
	}
	return job.Reject("rejected").Wait(ctx)
}

// deleteTemporaryTopics deletes all but the newest temporary topics. A mirror doesn't copy deletions, so the
// standby's topics are deleted too. Listing the topics also finds those that a failed step has left.
func (l *load) deleteTemporaryTopics(ctx context.Context, _ int) error {
	for _, admin := range []*pulsemq.Admin{l.admin, l.standby.Admin()} {
		list, err := admin.ListTopics(ctx)
		if err != nil {
			return err
		}
		list = slices.DeleteFunc(list, func(t pulsemq.Topic) bool { return !strings.HasPrefix(t.Name, temporary) })
		for _, t := range list[:max(0, len(list)-kept)] {
			if err := admin.DeleteTopicID(ctx, t.ID); err != nil {
				return err
			}
		}
	}
	return nil
}

// useTemporaryQueueGroup leaves a new queue group with a dead job in a topic that lasts.
func (l *load) useTemporaryQueueGroup(ctx context.Context, n int) error {
	worker, err := l.source.NewQueueConsumer(fmt.Sprintf("%squeue-%08d", temporary, n), pulsemq.QueueTopics("events"),
		pulsemq.QueueStart(pulsemq.StartLatest()))
	if err != nil {
		return err
	}
	defer worker.Close(ctx)
	return rejectOne(ctx, worker)
}

// deleteTemporaryQueueGroups is like deleteTemporaryTopics. The groups' unfinished jobs would hold back retention.
func (l *load) deleteTemporaryQueueGroups(ctx context.Context, _ int) (err error) {
	for _, admin := range []*pulsemq.Admin{l.admin, l.standby.Admin()} {
		var names []string
		for g, err := range admin.ListGroups(ctx) {
			if err != nil {
				return err
			}
			if strings.HasPrefix(g.Group, temporary+"queue-") {
				names = append(names, g.Group)
			}
		}
		slices.Sort(names)
		for _, name := range names[:max(0, len(names)-kept)] {
			err = errors.Join(err, admin.DeleteGroup(ctx, name))
		}
	}
	return err
}

// useTemporaryGroup connects a new client, which writes and then reads in a new group. Half of the groups are
// deleted, and the others have to expire.
func (l *load) useTemporaryGroup(ctx context.Context, n int) error {
	name := fmt.Sprint(temporary, "group-", n)
	client, err := connect(ctx, l.cluster.Brokers(), name)
	if err != nil {
		return err
	}
	defer client.Close()
	producer, err := client.NewProducer()
	if err != nil {
		return err
	}
	if _, err := producer.Send(ctx, &pulsemq.Message{Topic: "events", Value: payload(200)}); err != nil {
		return err
	}
	if err := client.Transact(ctx, sendToTwoTopics); err != nil {
		return err
	}
	consumer, err := client.NewGroupConsumer(name, pulsemq.GroupTopics("events"), pulsemq.GroupStart(pulsemq.StartLatest()))
	if err != nil {
		return err
	}
	if _, err = consumer.Poll(ctx); err == nil {
		err = consumer.Commit(ctx)
	}
	if err = errors.Join(err, consumer.Close(ctx)); err != nil || n%2 == 0 {
		return err
	}
	return client.Admin().DeleteGroup(ctx, name)
}

// useKafkaGroup is like useTemporaryGroup for a Kafka client. All of its groups have to expire.
func (l *load) useKafkaGroup(ctx context.Context, n int) error {
	name := fmt.Sprint(temporary, "kafka-", n)
	client, err := kgo.NewClient(kgo.SeedBrokers(l.cluster.Nodes[n%len(l.cluster.Nodes)].Kafka), kgo.ClientID(name),
		kgo.WithContext(ctx), kgo.ConsumerGroup(name), kgo.ConsumeTopics("events"))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "events", Value: payload(200)}).FirstErr(); err != nil {
		return err
	}
	if err := client.PollFetches(ctx).Err(); err != nil {
		return err
	}
	return client.CommitUncommittedOffsets(ctx)
}
