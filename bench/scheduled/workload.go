package scheduled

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

// workload is a set of messages whose delivery times are spread evenly. Each message has its
// number as its key.
type workload struct {
	count int
	from  time.Time
	over  time.Duration
}

func (w workload) due(number int) time.Time {
	return w.from.Round(0).Add(w.over / time.Duration(w.count) * time.Duration(number))
}

// send schedules them in random order, and waits until all are acknowledged.
func (w workload) send(ctx context.Context, c *pulsemq.Client) error {
	producer, err := c.NewProducer()
	if err != nil {
		return err
	}
	var failed error
	done := func(_ pulsemq.Result, err error) { failed = cmp.Or(failed, err) }
	m := pulsemq.Message{Topic: topic, Key: make([]byte, 8), Value: make([]byte, valueBytes)}
	for _, number := range rand.New(rand.NewPCG(1, 2)).Perm(w.count) {
		binary.BigEndian.PutUint64(m.Key, uint64(number))
		m.DeliverAt = w.due(number)
		if err := producer.SendAsync(ctx, &m, done); err != nil {
			return err
		}
	}
	if err := producer.Close(ctx); err != nil {
		return err
	}
	return failed
}

// receive reads the topic until every message has arrived, and returns their delays. It calls
// progress with the number received so far.
func (w workload) receive(ctx context.Context, c *pulsemq.Client,
	progress func(int)) ([]time.Duration, error) {
	ctx, cancel := context.WithDeadline(ctx, w.from.Add(w.over+3*time.Minute))
	defer cancel()
	consumer, err := c.NewConsumer()
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	if err := consumer.AssignTopic(ctx, topic, pulsemq.StartEarliest()); err != nil {
		return nil, err
	}
	late, seen := make([]time.Duration, 0, w.count), make([]bool, w.count)
	for ; len(late) < w.count; progress(len(late)) {
		records, err := consumer.Poll(ctx)
		if err != nil {
			return nil, fmt.Errorf("%d of %d messages arrived: %w", len(late), w.count, err)
		}
		now := time.Now()
		for i := range records {
			number := int(binary.BigEndian.Uint64(records[i].Key))
			by := now.Sub(w.due(number))
			if by < 0 || seen[number] {
				return nil, fmt.Errorf("message %d arrived early or twice (time since it was due: %v, duplicate: %v)",
					number, by, seen[number])
			}
			late, seen[number] = append(late, by), true
		}
	}
	return late, nil
}
