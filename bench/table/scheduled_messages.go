package table

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/pulsemq/pulsemq/bench/load"
	"github.com/pulsemq/pulsemq/bench/report"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

const scheduledTopic = "jobs"

// connectAndCreate connects to new brokers, and creates scheduledTopic. With 0 replicas, it uses their default.
func connectAndCreate(ctx context.Context, address string, replicas uint16) (*pulsemq.Client, error) {
	client, err := pulsemq.Connect(ctx, address)
	if err != nil {
		return nil, err
	}
	if _, err = client.Admin().CreateTopic(ctx,
		pulsemq.TopicSpec{Name: scheduledTopic, Partitions: 4, Replicas: replicas}); err != nil {
		client.Close()
	}
	return client, err
}

// schedule is a set of messages whose delivery times are spread evenly. Each message has its
// number as its key.
type schedule struct {
	count int
	from  time.Time
	over  time.Duration
}

func (s schedule) due(number int) time.Time {
	return s.from.Round(0).Add(s.over / time.Duration(s.count) * time.Duration(number))
}

// send schedules them in random order, and waits until all are acknowledged.
func (s schedule) send(ctx context.Context, c *pulsemq.Client) error {
	order := rand.New(rand.NewPCG(1, 2)).Perm(s.count)
	m := &pulsemq.Message{Key: make([]byte, 8), Value: make([]byte, 100)}
	return send(ctx, c, scheduledTopic, s.count, func(i int) *pulsemq.Message {
		binary.BigEndian.PutUint64(m.Key, uint64(order[i]))
		m.DeliverAt = s.due(order[i])
		return m
	})
}

// receive reads the topic until every message has arrived, and returns their delays. It fails if
// one is early or duplicated. It calls progress with the number received so far.
func (s schedule) receive(ctx context.Context, c *pulsemq.Client,
	progress func(int)) (*report.Latency, error) {
	ctx, cancel := context.WithDeadline(ctx, s.from.Add(s.over+3*time.Minute))
	defer cancel()
	consumer, err := c.NewConsumer()
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	if err := consumer.AssignTopic(ctx, scheduledTopic, pulsemq.StartEarliest()); err != nil {
		return nil, err
	}
	late, seen := load.NewLatency(), make([]bool, s.count)
	for ; int(late.TotalCount()) < s.count; progress(int(late.TotalCount())) {
		records, err := consumer.Poll(ctx)
		if err != nil {
			return nil, fmt.Errorf("%d of %d messages arrived: %w", int(late.TotalCount()), s.count, err)
		}
		now := time.Now()
		for i := range records {
			number := int(binary.BigEndian.Uint64(records[i].Key))
			by := now.Sub(s.due(number))
			if by < 0 || seen[number] {
				return nil, fmt.Errorf("message %d arrived early or twice (time since it was due: %v, duplicate: %v)",
					number, by, seen[number])
			}
			seen[number] = true
			load.Record(late, int64(by))
		}
	}
	return report.LatencyOf(late), nil
}
