package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const (
	topic      = "jobs"
	partitions = 4
	valueBytes = 100
)

func createTopic(ctx context.Context, c *pulsemq.Client) error {
	_, err := c.Admin().CreateTopic(ctx, pulsemq.TopicSpec{Name: topic, Partitions: partitions})
	return err
}

// load is messages whose times are spread evenly. Each has its number as its key.
type load struct {
	count int
	from  time.Time
	over  time.Duration
}

func (l load) due(number int) time.Time {
	return l.from.Round(0).Add(l.over / time.Duration(l.count) * time.Duration(number))
}

// send schedules them in random order, and waits until all are acknowledged.
func (l load) send(ctx context.Context, c *pulsemq.Client) error {
	producer, err := c.NewProducer()
	if err != nil {
		return err
	}
	var failed error
	done := func(_ pulsemq.Result, err error) { failed = cmp.Or(failed, err) }
	m := pulsemq.Message{Topic: topic, Key: make([]byte, 8), Value: make([]byte, valueBytes)}
	for _, number := range rand.New(rand.NewPCG(1, 2)).Perm(l.count) {
		binary.BigEndian.PutUint64(m.Key, uint64(number))
		m.DeliverAt = l.due(number)
		if err := producer.SendAsync(ctx, &m, done); err != nil {
			return err
		}
	}
	if err := producer.Close(ctx); err != nil {
		return err
	}
	return failed
}

// receive reads the topic until each has come, and says how late. progress is told how many have.
func (l load) receive(ctx context.Context, c *pulsemq.Client,
	progress func(int)) ([]time.Duration, error) {
	ctx, cancel := context.WithDeadline(ctx, l.from.Add(l.over+3*time.Minute))
	defer cancel()
	consumer, err := c.NewConsumer()
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	if err := consumer.AssignTopic(ctx, topic, pulsemq.StartEarliest()); err != nil {
		return nil, err
	}
	late, seen := make([]time.Duration, 0, l.count), make([]bool, l.count)
	for ; len(late) < l.count; progress(len(late)) {
		records, err := consumer.Poll(ctx)
		if err != nil {
			return nil, fmt.Errorf("%d of %d messages arrived: %w", len(late), l.count, err)
		}
		now := time.Now()
		for i := range records {
			number := int(binary.BigEndian.Uint64(records[i].Key))
			by := now.Sub(l.due(number))
			if by < 0 || seen[number] {
				return nil, fmt.Errorf("message %d arrived early or twice (time since it was due: %v, duplicate: %v)",
					number, by, seen[number])
			}
			late, seen[number] = append(late, by), true
		}
	}
	return late, nil
}
