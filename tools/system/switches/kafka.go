package main

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafkaPause replaces the client's longer waits between its attempts and heartbeats.
const kafkaPause = 250 * time.Millisecond

func (s *site) connectKafka(ctx context.Context, options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.WithContext(ctx), kgo.SeedBrokers(s.kafka), kgo.RequestTimeoutOverhead(patience),
		kgo.MetadataMinAge(kafkaPause), kgo.RetryBackoffFn(func(int) time.Duration { return kafkaPause }))...))
}

// fetchWatch notices a client's first fetch, which follows its choice of offsets.
type fetchWatch struct{ atomic.Bool }

func (f *fetchWatch) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		f.Store(true)
	}
}

// newKafkaConsumer returns a consumer that commits after each poll. Like most Kafka consumers, it commits nothing in a
// partition from which it has read nothing. It ignores errors, because the ledger shows any harm that they do.
func (c *consumer) newKafkaConsumer() (run func() error) {
	start, fetched := kgo.NewOffset().AtStart(), new(fetchWatch)
	if c.group.latest {
		start = kgo.NewOffset().AtEnd()
	}
	options := []kgo.Opt{kgo.ConsumerGroup(c.group.name), kgo.ConsumeTopics(c.group.topic), kgo.ConsumeResetOffset(start),
		kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.HeartbeatInterval(kafkaPause), kgo.FetchMaxWait(time.Second), kgo.WithHooks(fetched)}
	if c.group.kind == consumerProtocolKind {
		options = append(options, kgo.ServerSideBalancer())
	}
	client := c.site.connectKafka(c.alive, options...)
	c.isPositioned = fetched.Load
	return func() error {
		defer client.CloseAllowingRebalance()
		for c.polling.Err() == nil {
			client.PollFetches(c.polling).EachRecord(func(r *kgo.Record) { c.handle(r.Value) })
			c.noteError(client.CommitUncommittedOffsets(c.alive))
			client.AllowRebalance()
		}
		return nil
	}
}

func (c *consumer) newShareConsumer() (run func() error) {
	client := c.site.connectKafka(c.alive, kgo.ShareGroup(c.group.name), kgo.ConsumeTopics(c.group.topic), kgo.FetchMaxWait(time.Second))
	c.isPositioned = c.hasQueueState
	return func() error {
		defer client.Close()
		for c.polling.Err() == nil {
			client.PollFetches(c.polling).EachRecord(func(r *kgo.Record) {
				c.handle(r.Value)
				r.Ack(kgo.AckAccept)
			})
			c.noteError(client.FlushAcks(c.alive))
		}
		return nil
	}
}

func (c *consumer) noteError(err error) {
	if err != nil && c.alive.Err() == nil {
		c.site.world.note("group %s at %s: %v", c.group.name, c.site.name, err)
	}
}
