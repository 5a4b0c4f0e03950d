package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Every kind of reader gets exactly the committed records of a topic that is mostly in the bucket.
func TestOffloadedRecords(t *testing.T) {
	t.Parallel()
	o := newOffloadedTopic(t)
	t.Run("offsets", o.testOffsets)
	t.Run("Kafka consumer", o.testKafkaConsumer)
	t.Run("share group", o.testShareGroup)
	t.Run("pull", func(t *testing.T) {
		o.testConsumer(t, pulsemq.ConsumerMode(pulsemq.ConsumerPull), pulsemq.ConsumerFetchBytes(4<<20))
	})
	t.Run("push", func(t *testing.T) { o.testConsumer(t, pulsemq.ConsumerMode(pulsemq.ConsumerPush)) })
	t.Run("queue", o.testQueue)
	t.Run("HTTP", o.testHTTP)

	metrics := o.get(t, "/metrics")
	for name, want := range map[string]string{"cache_hits": "[1-9]", "cache_misses": "[1-9]",
		"read_failures": "0$", "corrupt_blocks": "0$"} {
		if !regexp.MustCompile(`(?m)^pulsemq_remote_` + name + `_total\S* ` + want).Match(metrics) {
			t.Errorf("the value of pulsemq_remote_%s_total does not match %s", name, want)
		}
	}
}

// A follower redirects a reader of offloaded records to the leader, and serves the others itself.
func TestOffloadedRecordsOnAFollower(t *testing.T) {
	t.Parallel()
	nodes := startClusterWith(t, []string{"remote.url=" + t.TempDir(), "storage.retention-interval=100ms"},
		[]string{"broker.rack=near"})
	nodes[0].pulsectl("", "topic", "create", "orders", "--partitions", "1", "--config", "remote.storage.enable=true",
		"--config", "local.retention.bytes=0")
	producer := newClient(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	large := strings.Repeat("x", 600<<10)
	sendTo(t, producer, 0, large, large)
	leader, _, err := producer.PartitionLeader("orders", 0)
	if must(t, err); leader == 3 {
		leader = 1
		transferLeader(t, nodes[0], "orders", 0, uint32(leader))
	}
	nodes[0].pulsectl("", "remote", "flush", "orders", "--wait")

	follower := dial(t, nodes[2].kafka)
	fetch := func(offset int64) kmsg.FetchResponseTopicPartition {
		return follower.ask(&kmsg.FetchRequest{Version: 11, ReplicaID: -1, MaxBytes: 1, Rack: "near", SessionEpoch: -1,
			Topics: []kmsg.FetchRequestTopic{{Topic: "orders", Partitions: []kmsg.FetchRequestTopicPartition{
				{CurrentLeaderEpoch: -1, FetchOffset: offset, PartitionMaxBytes: 1}}}},
		}).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	}
	processtest.Eventually(t, func() bool {
		p := fetch(0)
		return p.ErrorCode == 0 && p.PreferredReadReplica == leader
	})
	sendTo(t, producer, 0, "local") // any earlier, it could keep the uploaded segment on the disk
	processtest.Eventually(t, func() bool { return len(fetch(2).RecordBatches) > 0 })
	expectPolled(t, newClient(t, nodes[0], kgo.ConsumeTopics("orders"), kgo.Rack("near")), large, large, "local")
}

func (o *offloadedTopic) testOffsets(t *testing.T) {
	const earliest, maxTimestamp, earliestLocal, latestTiered = -2, -3, -4, -5
	c := dial(t, o.kafka)
	for partition, records := range o.records {
		last, end := records[len(records)-1], o.offloadedEnd[partition]
		queries := map[int64]int64{earliest: 0, maxTimestamp: last.Offset, earliestLocal: end,
			latestTiered: end - 1, 0: records[0].Offset, last.Timestamp.UnixMilli() + 1: -1}
		for i, r := range records {
			// The time just after one record finds the next, even if aborted records are in between.
			if i > 0 && (i%97 == 0 || r.Offset != records[i-1].Offset+1 || r == o.large || r == last) {
				queries[records[i-1].Timestamp.UnixMilli()+1] = r.Offset
			}
		}
		for timestamp, want := range queries {
			got := c.ask(&kmsg.ListOffsetsRequest{Version: 9, ReplicaID: -1, IsolationLevel: 1,
				Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "orders",
					Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: int32(partition),
						CurrentLeaderEpoch: -1, Timestamp: timestamp}}}},
			}).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
			if must(t, kerr.ErrorForCode(got.ErrorCode)); got.Offset != want {
				t.Errorf("partition %d, timestamp %d: got offset %d, want %d", partition, timestamp, got.Offset, want)
			}
		}
	}
}

func (o *offloadedTopic) testKafkaConsumer(t *testing.T) {
	c := newClient(t, o.broker, kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	var got []*kgo.Record
	for ctx := within(t); len(got) < o.count; {
		fetches := c.PollFetches(ctx)
		must(t, fetches.Err())
		got = append(got, fetches.Records()...)
	}
	o.expect(t, got)
}

func (o *offloadedTopic) testShareGroup(t *testing.T) {
	shareFromTheStart(t, newClient(t, o.broker))
	c := newClient(t, o.broker, kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"),
		kgo.FetchMaxWait(100*time.Millisecond))
	var got []*kgo.Record
	for ctx := within(t); len(got) < o.count; {
		fetches := c.PollFetches(ctx)
		must(t, fetches.Err())
		for _, r := range fetches.Records() {
			if r.DeliveryCount() != 1 {
				t.Errorf("partition %d, offset %d: delivery %d, want 1", r.Partition, r.Offset, r.DeliveryCount())
			}
			got = append(got, r)
			r.Ack(kgo.AckAccept)
		}
		must(t, c.FlushAcks(ctx))
	}
	slices.SortFunc(got, byOffset)
	o.expect(t, got)
}

func (o *offloadedTopic) testConsumer(t *testing.T, options ...pulsemq.ConsumerOption) {
	c, err := o.client.NewConsumer(append(options, pulsemq.ConsumerStopAtEnd())...)
	must(t, err)
	defer c.Close()
	must(t, c.AssignTopic(within(t), "orders", pulsemq.StartEarliest()))
	var got []*kgo.Record
	for r, err := range c.Records(within(t)) {
		must(t, err)
		got = append(got, kafkaRecord(r))
	}
	o.expect(t, got)
}

// testQueue fails some jobs once. They must be retried before any later job with the same key.
func (o *offloadedTopic) testQueue(t *testing.T) {
	must(t, o.client.Admin().AlterQueue(within(t), "ordered", pulsemq.QueueChange{Set: map[string]string{"order": "key"}}))
	worker, err := o.client.NewQueueConsumer("ordered", pulsemq.QueueTopics("orders"), pulsemq.QueueConcurrency(8))
	must(t, err)
	var mu sync.Mutex
	var got []*kgo.Record
	finished := map[string]int64{} // the offset after each key's last job
	ctx, stop := context.WithCancel(within(t))
	defer stop()
	err = worker.Handle(ctx, func(_ context.Context, m *pulsemq.QueueMessage) error {
		attempts := 1
		if m.Offset%101 == 0 || string(m.Key) == largeKey {
			attempts = 2
		}
		if m.Attempt < attempts {
			return errors.New("try again")
		}
		mu.Lock()
		defer mu.Unlock()
		key := fmt.Sprint(m.Partition, "/", string(m.Key))
		if m.Attempt != attempts || m.Offset < finished[key] {
			t.Errorf("key %s: got attempt %d at offset %d, want attempt %d at offset %d or later",
				key, m.Attempt, m.Offset, attempts, finished[key])
		}
		finished[key] = m.Offset + 1
		if got = append(got, kafkaRecord(&m.Record)); len(got) == o.count {
			stop()
		}
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		must(t, err)
	}
	must(t, worker.Close(within(t)))
	slices.SortFunc(got, byOffset)
	o.expect(t, got)
}

// testHTTP pages through the topic in both directions, as the console does.
func (o *offloadedTopic) testHTTP(t *testing.T) {
	const messages = "/api/v1/topics/orders/messages"
	for _, from := range []string{"start", "end"} {
		var got []*kgo.Record
		for after := ""; ; {
			var page operate.Found
			must(t, json.Unmarshal(o.get(t, messages+"?limit=1000&from="+from+"&after="+after), &page))
			for _, m := range page.Items {
				r := &kgo.Record{Partition: int32(m.Partition), Offset: m.Offset, Timestamp: m.Time, Key: []byte(*m.Key)}
				if m.Cut {
					r.Value = o.get(t, fmt.Sprintf("%s/%d/%d", messages, m.Partition, m.Offset))
				} else {
					r.Value = []byte(*m.Text)
				}
				got = append(got, r)
			}
			if after = page.Next; after == "" {
				break
			}
		}
		if from == "end" {
			slices.Reverse(got)
		}
		o.expect(t, got)
	}
}

func (o *offloadedTopic) get(t *testing.T, path string) []byte {
	t.Helper()
	return []byte(o.API().Expect("GET "+path, "200"))
}
