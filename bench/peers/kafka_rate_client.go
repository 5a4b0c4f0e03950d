package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/bench/load"
)

const (
	rateRecordBytes = 1024

	// rateLinger replaces franz-go's default, which would make up most of the latency.
	rateLinger = time.Millisecond

	// rateDrainMax is how long after the end of its schedule a run may take to receive everything.
	rateDrainMax = 2 * time.Minute
)

// fixedRate is a number of messages per second, sent round robin to the partitions of one topic.
type fixedRate struct{ rate, partitions int }

func (w fixedRate) String() string {
	return fmt.Sprintf("%d/s on %d partitions", w.rate, w.partitions)
}

// rateClient is a franz-go producer and consumer. Messages are numbered across its runs.
type rateClient struct {
	fixedRate
	producer, consumer *kgo.Client
	sent               int64
}

// connect creates the workload's topic and its clients.
func (w fixedRate) connect(ctx context.Context, address string) (_ *rateClient, err error) {
	c, topic := &rateClient{fixedRate: w}, fmt.Sprint("rate-", w.partitions)
	c.producer, err = kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(rateLinger),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(100*time.Millisecond)) // new partitions have no leader at first
	if err != nil {
		return nil, err
	}
	err = createKafkaTopic(ctx, c.producer, kmsg.CreateTopicsRequestTopic{Topic: topic,
		NumPartitions: int32(w.partitions), ReplicationFactor: 1})
	if err == nil {
		c.consumer, err = kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics(topic),
			kgo.MetadataMinAge(100*time.Millisecond))
	}
	if err != nil {
		c.producer.Close()
		return nil, fmt.Errorf("create topic %s: %w", topic, err)
	}
	return c, nil
}

func createKafkaTopic(ctx context.Context, client *kgo.Client, topic kmsg.CreateTopicsRequestTopic) error {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = append(create.Topics, topic)
	created, err := create.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(created.Topics[0].ErrorCode)
}

func (c *rateClient) close() {
	c.producer.Close()
	c.consumer.Close()
}

// run sends for a time, and returns each message's latency from its scheduled send time to the
// consumer. It fails unless every message arrives once, in the order of its partition.
func (c *rateClient) run(ctx context.Context, duration time.Duration) (*hdrhistogram.Histogram,
	error) {
	ctx, expire := context.WithTimeout(ctx, duration+rateDrainMax)
	defer expire()
	ctx, cancel := context.WithCancelCause(ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel(nil)
	first, start := c.sent, time.Now()
	c.sent += max(int64(float64(c.rate)*duration.Seconds()), 1)
	due := func(number int64) time.Time {
		return start.Add(time.Duration(number-first) * time.Second / time.Duration(c.rate))
	}
	sending.Go(func() { c.send(ctx, first, due, cancel) })
	latencies, err := c.receive(ctx, first, due)
	if err == nil { // the last acknowledgments may arrive after their messages
		err = cmp.Or(c.producer.Flush(ctx), context.Cause(ctx))
	}
	return latencies, err
}

// send passes the messages from first on to the producer, each when it is due.
func (c *rateClient) send(ctx context.Context, first int64, due func(int64) time.Time,
	fail func(error)) {
	acknowledged := func(_ *kgo.Record, err error) {
		if err != nil {
			fail(err)
		}
	}
	for number := first; number < c.sent && ctx.Err() == nil; number++ {
		time.Sleep(time.Until(due(number)))
		value := make([]byte, rateRecordBytes)
		binary.BigEndian.PutUint64(value, uint64(number))
		c.producer.Produce(ctx, &kgo.Record{Value: value,
			Partition: int32(number % int64(c.partitions))}, acknowledged)
	}
}

func (c *rateClient) receive(ctx context.Context, first int64,
	due func(int64) time.Time) (*hdrhistogram.Histogram, error) {
	latencies := load.NewLatency()
	for latencies.TotalCount() < c.sent-first {
		fetches := c.consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, fmt.Errorf("%d of %d messages arrived: %w", latencies.TotalCount(),
				c.sent-first, cmp.Or(context.Cause(ctx), err))
		}
		now := time.Now()
		for r := range fetches.RecordsAll() {
			number := r.Offset*int64(c.partitions) + int64(r.Partition)
			if len(r.Value) != rateRecordBytes || int64(binary.BigEndian.Uint64(r.Value)) != number {
				return nil, fmt.Errorf("offset %d of partition %d does not hold message %d", r.Offset,
					r.Partition, number)
			}
			load.Record(latencies, int64(now.Sub(due(number))))
		}
	}
	return latencies, nil
}
