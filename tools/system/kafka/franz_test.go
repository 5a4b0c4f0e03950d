package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func newClient(t *testing.T, b *broker, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(slices.Concat([]kgo.Opt{kgo.SeedBrokers(b.kafka),
		kgo.MetadataMinAge(100 * time.Millisecond)}, b.options, options)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func within(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), responseWait)
	t.Cleanup(cancel)
	return ctx
}

func createTopic(t *testing.T, c *kgo.Client, name string, partitions int32) {
	t.Helper()
	m := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, -1
	m.Topics = append(m.Topics, topic)
	response, err := m.RequestWith(within(t), c)
	if err == nil {
		err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// read reads records of a topic's partition 0 from a place on until it has so many.
func read(t *testing.T, b *broker, topic string, from kgo.Offset, count int) []string {
	t.Helper()
	c := newClient(t, b, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: from}}))
	var values []string
	for ctx := within(t); len(values) < count; {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d of %d records: %v", len(values), count, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

// What is produced with each compression, with and without idempotence, is read again, by Kafka's
// client and by a native one.
func TestProduceAndRead(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	admin := newClient(t, b)
	for name, codec := range map[string]kgo.CompressionCodec{"none": kgo.NoCompression(),
		"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()} {
		t.Run(name, func(t *testing.T) {
			createTopic(t, admin, name, 1)
			idempotent := newClient(t, b, kgo.ProducerBatchCompression(codec))
			plain := newClient(t, b, kgo.ProducerBatchCompression(codec),
				kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
			var want []string
			for i, c := range []*kgo.Client{idempotent, plain} {
				var records []*kgo.Record
				for j := range 100 {
					value := fmt.Sprintf("%d-%d-%s", i, j, strings.Repeat("x", j))
					want = append(want, value)
					records = append(records, &kgo.Record{Topic: name, Value: []byte(value)})
				}
				if err := c.ProduceSync(within(t), records...).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			got := read(t, b, name, kgo.NewOffset().AtStart(), len(want))
			if strings.Join(got, "\n") != strings.Join(want, "\n") {
				t.Errorf("%d records were read, others than were produced", len(got))
			}
			if got := b.pulsectl("", "consume", name); got != strings.Join(want, "\n")+"\n" {
				t.Errorf("the native client reads %d bytes, others than were produced", len(got))
			}
		})
	}
}

func TestReadRecordsFromANativeClient(t *testing.T) {
	b := startBroker(t)
	createTopic(t, newClient(t, b), "orders", 1)
	b.pulsectl("one\ntwo\nthree\n", "produce", "orders", "--compression", "zstd")
	if got := read(t, b, "orders", kgo.NewOffset().AtStart(), 3); strings.Join(got, " ") !=
		"one two three" {
		t.Errorf("%q", got)
	}
}

func TestReadFromATime(t *testing.T) {
	b := startBroker(t)
	c := newClient(t, b)
	createTopic(t, c, "orders", 1)
	begin := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	for i := range 10 {
		r := &kgo.Record{Topic: "orders", Value: fmt.Append(nil, i),
			Timestamp: begin.Add(time.Duration(i) * time.Minute)}
		if err := c.ProduceSync(within(t), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	from := kgo.NewOffset().AfterMilli(begin.Add(7 * time.Minute).UnixMilli())
	if got := read(t, b, "orders", from, 3); strings.Join(got, " ") != "7 8 9" {
		t.Errorf("%q", got)
	}
}

// A reader of many partitions gets each record soon, wherever it is.
func TestReadManyPartitions(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	c := newClient(t, b)
	createTopic(t, c, "wide", 100)
	reader := newClient(t, b, kgo.ConsumeTopics("wide"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	plain := newClient(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range int32(50) {
		partition := i * 37 % 100
		if err := plain.ProduceSync(within(t), &kgo.Record{Topic: "wide", Partition: partition,
			Value: fmt.Append(nil, i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		fetches := reader.PollFetches(within(t))
		if err := fetches.Err(); err != nil || fetches.NumRecords() != 1 ||
			fetches.Records()[0].Partition != partition {
			t.Fatalf("record %d of partition %d: %d records, %v", i, partition,
				fetches.NumRecords(), err)
		}
	}
}

// A broker that is killed in the middle has all that it acknowledged, once and in order.
func TestKilledBroker(t *testing.T) {
	t.Parallel()
	b := startBroker(t)
	c := newClient(t, b, kgo.ProducerLinger(0), kgo.RecordDeliveryTimeout(responseWait))
	createTopic(t, c, "orders", 1)
	acked := make(chan struct{}, 100_000)
	stop, stopped := make(chan struct{}), make(chan int)
	go func() {
		sent := 0
		for ; ; sent++ {
			select {
			case <-stop:
				stopped <- sent
				return
			default:
			}
			c.Produce(context.Background(), &kgo.Record{Topic: "orders",
				Value: fmt.Append(nil, sent)}, func(_ *kgo.Record, err error) {
				if err == nil {
					acked <- struct{}{}
				}
			})
			if sent >= cap(acked)/2 {
				<-stop
			}
		}
	}()
	for range 2000 {
		<-acked
	}
	b.restart()
	<-acked // it goes on
	close(stop)
	sent := <-stopped
	if err := c.Flush(within(t)); err != nil {
		t.Fatal(err)
	}
	for i, value := range read(t, b, "orders", kgo.NewOffset().AtStart(), sent) {
		if value != fmt.Sprint(i) {
			t.Fatalf("record %d is %s: one was lost, doubled or out of order", i, value)
		}
	}
}
