package main

import (
	"cmp"
	"context"
	"errors"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// queueGroup is a topic with one partition, and a queue group of the same name.
type queueGroup struct {
	name     string
	prefetch int
	client   *pulsemq.Client
	producer *pulsemq.Producer
	done     func(pulsemq.Result, error)
	failed   error // written by done, and read after a flush
}

func (s *queueSuite) startPulseMQ(ctx context.Context, t *turn) (queues []jobQueue, err error) {
	address, err := t.startNodes(ctx, "kafka.port=off")
	if err != nil {
		return nil, err
	}
	for range s.queues {
		q := &queueGroup{name: t.newTopic(), prefetch: s.window}
		q.done = func(_ pulsemq.Result, err error) { q.failed = cmp.Or(q.failed, err) }
		if err := createTopic(ctx, address, pulsemq.TopicSpec{Name: q.name, Partitions: 1, Replicas: uint16(t.nodes),
			Config: map[string]string{"durability": "sync"}}); err != nil {
			return nil, err
		}
		if q.client, err = pulsemq.Connect(ctx, address); err != nil {
			return nil, err
		}
		t.stops = append(t.stops, q.client.Close)
		if q.producer, err = q.client.NewProducer(pulsemq.ProducerBufferMessages(s.window)); err != nil {
			return nil, err
		}
		queues = append(queues, q)
	}
	return queues, nil
}

func (q *queueGroup) send(ctx context.Context, job []byte) error {
	return q.producer.SendAsync(ctx, &pulsemq.Message{Topic: q.name, Value: job}, q.done)
}

func (q *queueGroup) flush(ctx context.Context) error {
	if err := q.producer.Flush(ctx); err != nil {
		return err
	}
	return q.failed
}

func (q *queueGroup) work(ctx context.Context, handle func([]byte) bool) (err error) {
	worker, err := q.client.NewQueueConsumer(q.name, pulsemq.QueueTopics(q.name), pulsemq.QueuePrefetch(q.prefetch))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, worker.Close(ctx)) }()
	for {
		job, err := worker.Poll(ctx)
		if err != nil {
			return err
		}
		if last, ack := handle(job.Value), job.Ack(); last {
			return ack.Wait(ctx)
		}
	}
}
