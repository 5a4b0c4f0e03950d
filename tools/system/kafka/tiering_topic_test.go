package kafka

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

const (
	offloadedPartitions = 3
	largeKey            = "large"
	// largeValueBytes leaves room for the headers of a batch and its only record.
	largeValueBytes = core.BatchBytesMax - 61 - 13 - len(largeKey)
)

// offloadedTopic is the topic "orders" on a broker with the smallest possible cache. Each partition has
// committed and aborted transactions with every compression, and only its last record is on the disk.
type offloadedTopic struct {
	*broker
	client       *pulsemq.Client
	records      [offloadedPartitions][]*kgo.Record // the committed ones
	count        int
	large        *kgo.Record // fills a batch of the maximum size
	offloadedEnd [offloadedPartitions]int64

	random *rand.ChaCha8
	clock  time.Time // the newest timestamp
}

func newOffloadedTopic(t *testing.T) *offloadedTopic {
	o := &offloadedTopic{random: rand.NewChaCha8([32]byte{}), clock: time.Now().Truncate(time.Second).Add(-time.Hour)}
	o.broker = startBroker(t, "broker.shards=1", "broker.reactors=1", "memory.limit=512MiB",
		"remote.memory="+core.RemoteMemoryPerShardMin.String(), "producer.max-batch-bytes=16MiB",
		"storage.retention-interval=100ms")
	var err error
	o.client, err = pulsemq.Connect(within(t), o.native)
	must(t, err)
	t.Cleanup(func() { o.client.Close() })
	_, err = o.client.Admin().CreateTopic(within(t), pulsemq.TopicSpec{Name: "orders", Partitions: offloadedPartitions,
		Config: map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "0", "queue.backoff.ms": "1"}})
	must(t, err)
	// If the first restore point came later, it could leave a remainder that is too small for an object.
	o.await(t, "a restore point", func(p pulsemq.RemotePartition) bool { return p.RestorePointMs > 0 })

	manual := kgo.RecordPartitioner(kgo.ManualPartitioner())
	plain := newClient(t, o.broker, manual, kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(2*core.BatchBytesMax))
	for i, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.NoCompression(),
		kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		c := newClient(t, o.broker, manual, kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(200<<10),
			kgo.TransactionalID(fmt.Sprint("writer-", i)), kgo.TransactionTimeout(responseWait))
		o.transact(t, c, 20, kgo.TryAbort)
		o.transact(t, c, 400, kgo.TryCommit)
		o.transact(t, c, 20, kgo.TryAbort)
		if i == 0 {
			o.large = o.newRecord(1, largeKey, largeValueBytes)
			o.produce(t, plain, true, o.large)
		}
	}
	o.await(t, "everything to be offloaded", func(p pulsemq.RemotePartition) bool {
		_, err := o.client.Admin().FlushRemote(within(t), "orders")
		must(t, err)
		o.offloadedEnd[p.Partition] = p.LogEndOffset
		return p.LocalStartOffset == p.LogEndOffset
	})
	for partition := range int32(offloadedPartitions) {
		o.produce(t, plain, true, o.newRecord(partition, "local", 10))
	}
	return o
}

// await waits until a condition is true for every partition.
func (o *offloadedTopic) await(t *testing.T, what string, holds func(pulsemq.RemotePartition) bool) {
	t.Helper()
	processtest.Eventually(t, func() error {
		topics, err := o.client.Admin().DescribeRemote(within(t), "orders")
		must(t, err)
		return processtest.Want(!slices.ContainsFunc(topics[0].Partitions, func(p pulsemq.RemotePartition) bool { return !holds(p) }),
			"waiting for %s: %+v", what, topics[0])
	})
}

// newRecord returns a record with a later timestamp than all others. Its value is text that no codec
// can compress to less than half.
func (o *offloadedTopic) newRecord(partition int32, key string, size int) *kgo.Record {
	value := make([]byte, size)
	o.random.Read(value)
	for i := range value {
		value[i] = 'a' + value[i]%16
	}
	o.clock = o.clock.Add(time.Millisecond)
	return &kgo.Record{Topic: "orders", Partition: partition, Key: []byte(key), Value: value, Timestamp: o.clock}
}

// transact writes count records to each partition in one transaction.
func (o *offloadedTopic) transact(t *testing.T, c *kgo.Client, count int, end kgo.TransactionEndTry) {
	var records []*kgo.Record
	for i := range count * offloadedPartitions {
		records = append(records, o.newRecord(int32(i%offloadedPartitions), fmt.Sprint("key-", i%200), 2000))
	}
	must(t, c.BeginTransaction())
	o.produce(t, c, end == kgo.TryCommit, records...)
	must(t, c.EndTransaction(within(t), end))
}

func (o *offloadedTopic) produce(t *testing.T, c *kgo.Client, committed bool, records ...*kgo.Record) {
	must(t, c.ProduceSync(within(t), records...).FirstErr())
	if committed {
		for _, r := range records {
			o.records[r.Partition] = append(o.records[r.Partition], r)
		}
		o.count += len(records)
	}
}

// expect checks that a reader got exactly the committed records, in each partition's order.
func (o *offloadedTopic) expect(t *testing.T, got []*kgo.Record) {
	t.Helper()
	left := o.records
	for _, r := range got {
		if len(left[r.Partition]) == 0 {
			t.Fatalf("partition %d: got offset %d after the last record", r.Partition, r.Offset)
		}
		want := left[r.Partition][0]
		if r.Offset != want.Offset {
			t.Fatalf("partition %d: got offset %d, want %d", r.Partition, r.Offset, want.Offset)
		}
		if !r.Timestamp.Equal(want.Timestamp) || !bytes.Equal(r.Key, want.Key) || !bytes.Equal(r.Value, want.Value) {
			t.Fatalf("partition %d: the record at offset %d differs from the one that was produced", r.Partition, r.Offset)
		}
		left[r.Partition] = left[r.Partition][1:]
	}
	if len(got) != o.count {
		t.Fatalf("got %d records, want %d", len(got), o.count)
	}
}

func byOffset(a, b *kgo.Record) int { return cmp.Compare(a.Offset, b.Offset) }

// kafkaRecord copies a record of the Go SDK.
func kafkaRecord(r *pulsemq.Record) *kgo.Record {
	return &kgo.Record{Partition: int32(r.Partition), Offset: r.Offset, Timestamp: r.Timestamp,
		Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
}
