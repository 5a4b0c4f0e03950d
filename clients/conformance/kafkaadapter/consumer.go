package kafkaadapter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/clients/conformance/line"
)

const (
	pollRecordsMax     = 500      // the default of Kafka's Java client
	defaultFetchBytes  = 1 << 20  // as in the SDKs
	defaultBufferBytes = 32 << 20 // as in the SDKs
)

type consumer struct {
	*kgo.Client
	parent *client
}

func newConsumer(c *client, group bool, f line.Fields) (*consumer, error) {
	options := []kgo.Opt{
		kgo.SeedBrokers(c.broker), kgo.WithHooks(c), kgo.DisableClientMetrics(), kgo.ConsumeTopics(f["topic"]),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), // otherwise franz-go doesn't commit past a transaction's marker
		kgo.FetchMaxPartitionBytes(int32(cmp.Or(f.Int("fetch_bytes"), defaultFetchBytes))),
		kgo.FetchMaxBytes(int32(cmp.Or(f.Int("buffer_bytes"), defaultBufferBytes))),
		kgo.FetchMaxWait(100 * time.Millisecond), // a resumed partition waits for the current fetch
	}
	if group {
		options = append(options, kgo.ConsumerGroup(f["group"]))
	}
	if f.Has("auto_commit") {
		options = append(options, kgo.DisableAutoCommit())
	}
	if f.Has("commit_interval") {
		options = append(options, kgo.AutoCommitInterval(f.Duration("commit_interval")))
	}
	fetching := make(firstFetch, 1)
	if f["start"] == "latest" {
		options = append(options, kgo.ConsumeStartOffset(kgo.NewOffset().AtEnd()), kgo.WithHooks(fetching))
	}
	k, err := kgo.NewClient(options...)
	if err == nil && f["start"] == "latest" {
		<-fetching
	}
	return &consumer{k, c}, err
}

// firstFetch signals that the client has sent a fetch, and has therefore looked up its start offsets.
type firstFetch chan struct{}

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (f firstFetch) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Fetch.Int16() {
		select {
		case f <- struct{}{}:
		default:
		}
	}
}

func (k *consumer) call(verb string, f line.Fields) (_ line.Fields, err error) {
	ctx := context.Background()
	partition := map[string][]int32{f["topic"]: {int32(f.Int("partition"))}}
	var messages line.Messages
	switch verb {
	case "close":
		k.Close()
	case "pause":
		k.PauseFetchPartitions(partition)
	case "resume":
		k.ResumeFetchPartitions(partition)
	case "commit":
		err = k.CommitUncommittedOffsets(ctx)
	case "poll":
		ctx, cancel := context.WithTimeout(ctx, f.Duration("wait"))
		defer cancel()
		err = k.poll(ctx, pollRecordsMax, &messages)
	case "take":
		for err == nil && messages.Count < f.Int("count") {
			err = k.poll(ctx, f.Int("count")-messages.Count, &messages)
		}
	default:
		err = fmt.Errorf("a consumer has no verb %s", verb)
	}
	return messages.Fields(), err
}

// poll adds up to limit messages, or none if ctx ends first.
func (k *consumer) poll(ctx context.Context, limit int, messages *line.Messages) error {
	fetches := k.PollRecords(ctx, limit)
	for r := range fetches.RecordsAll() {
		if r.Attrs.IsControl() {
			k.parent.records.Add(-1) // a marker is not a message
		} else {
			messages.Add(int(r.Partition), r.Offset, len(r.Value))
		}
	}
	if err := fetches.Err(); !errors.Is(err, ctx.Err()) {
		return err
	}
	return nil
}
