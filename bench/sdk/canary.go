package sdk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
)

// outageMax is how long a message of a Canary may take.
const outageMax = 2 * time.Minute

// Canary measures how long an application cannot write. It sends numbered messages, one at a time,
// to every partition of its own topic.
type Canary struct {
	client   *pulsemq.Client
	producer *pulsemq.Producer
	topic    string
	stop     context.CancelFunc
	writers  sync.WaitGroup

	mu      sync.Mutex
	acked   []int64     // by partition
	sentAt  []time.Time // of the last message that was acknowledged
	longest time.Duration
	failed  error
}

// StartCanary creates the topic and starts writing, with a pause after each message, until Stop.
func StartCanary(ctx context.Context, client *pulsemq.Client, topic pulsemq.TopicSpec,
	pause time.Duration) (*Canary, error) {
	created, err := client.Admin().CreateTopic(ctx, topic)
	if err != nil {
		return nil, err
	}
	c := &Canary{client: client, topic: topic.Name, acked: make([]int64, created.Partitions),
		sentAt: make([]time.Time, created.Partitions)}
	if c.producer, err = client.NewProducer(pulsemq.ProducerDeliveryTimeout(outageMax)); err != nil {
		return nil, err
	}
	ctx, c.stop = context.WithCancel(ctx)
	for partition := range created.Partitions {
		c.writers.Go(func() { c.write(ctx, partition, pause) })
	}
	return c, nil
}

func (c *Canary) write(ctx context.Context, partition uint32, pause time.Duration) {
	for number := int64(0); ; number++ {
		began := time.Now()
		_, err := c.producer.Send(ctx, &pulsemq.Message{Topic: c.topic,
			Partition: pulsemq.PartitionNumber(partition),
			Value:     strconv.AppendInt(nil, number, 10)})
		c.mu.Lock()
		if err == nil {
			c.acked[partition], c.sentAt[partition] = number+1, began
			c.longest = max(c.longest, time.Since(began))
		} else if ctx.Err() == nil {
			c.failed = fmt.Errorf("partition %d of %s: %w", partition, c.topic, err)
		}
		c.mu.Unlock()
		if err != nil || ctx.Err() != nil {
			return
		}
		time.Sleep(pause)
	}
}

// Outage injects a fault, waits until every partition has accepted a message sent after it, and
// returns the longest wait of any message.
func (c *Canary) Outage(ctx context.Context, fault func() error) (time.Duration, error) {
	if _, err := c.round(ctx); err != nil {
		return 0, err
	}
	if err := fault(); err != nil {
		return 0, err
	}
	return c.round(ctx)
}

// round waits for a new message in every partition, and returns the longest wait since the previous
// round.
func (c *Canary) round(ctx context.Context) (time.Duration, error) {
	for since := time.Now(); ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
		c.mu.Lock()
		longest, failed, behind := c.longest, c.failed, slices.ContainsFunc(c.sentAt, since.After)
		if !behind {
			c.longest = 0
		}
		c.mu.Unlock()
		if !behind || failed != nil {
			return longest, failed
		}
	}
	return 0, context.Cause(ctx)
}

// Stop ends the writing.
func (c *Canary) Stop() {
	c.stop()
	c.writers.Wait()
}

// Verify stops the canary and reads the topic. Each acknowledged message must be there once and in
// order. It returns their number.
func (c *Canary) Verify(ctx context.Context) (messages int64, err error) {
	c.Stop()
	if err := errors.Join(c.failed, c.producer.Close(ctx)); err != nil {
		return 0, err
	}
	k, err := c.client.NewConsumer(pulsemq.ConsumerStopAtEnd())
	if err != nil {
		return 0, err
	}
	defer k.Close()
	if err := k.AssignTopic(ctx, c.topic, pulsemq.StartEarliest()); err != nil {
		return 0, err
	}
	read := make([]int64, len(c.acked))
	for r, err := range k.Records(ctx) {
		if err != nil {
			return 0, err
		}
		if want := strconv.FormatInt(read[r.Partition], 10); string(r.Value) != want {
			return 0, fmt.Errorf("partition %d has message %q, expected %s", r.Partition,
				r.Value, want)
		}
		read[r.Partition]++
	}
	for partition, acked := range c.acked {
		if messages += acked; read[partition] < acked {
			return 0, fmt.Errorf("partition %d has %d messages, but %d were acknowledged",
				partition,
				read[partition], acked)
		}
	}
	return messages, nil
}
