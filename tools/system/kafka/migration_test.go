package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// TestMigrationFromKafka follows docs/migrate/kafka.md. It moves a running consumer group from a real
// Kafka, and checks that the group processes every committed message exactly once.
func TestMigrationFromKafka(t *testing.T) {
	installed(t)
	t.Setenv("KAFKA_HEAP", "384M")
	kafka := &broker{kafka: startKafka(t, "log.cleaner.backoff.ms=100",
		"log.cleaner.dedupe.buffer.size=8388608").RemoteAddr().String()}
	pulsemq := startBroker(t)
	from := []string{"--from", "kafka://" + kafka.kafka}
	mirror := func(command string, arguments ...string) *mirrorCommand {
		return pulsemq.startMirror(slices.Concat([]string{command}, from, arguments)...)
	}
	createKafkaTopic(t, kafka, "orders", 3)
	writeCompactedTopic(t, kafka, "customers")
	writeTrimmedTopic(t, kafka, "clicks")
	orders, billing := startOrders(t, kafka), &billing{t: t, processed: map[string]int{}}
	stopBilling := billing.start(kafka)

	// The first mirror crashes while it is copying.
	run := mirror("run", "--interval", "100ms")
	run.await(`progress topics=3 problems=0 .* messages=[1-9]`)
	must(t, run.Process.Kill())
	run = mirror("run", "--interval", "100ms")
	processtest.Eventually(t, func() bool {
		return strings.Contains(pulsemq.pulsectl("", "group", "list"), "billing")
	})
	mirror("status").expect(0, "orders     mirroring  3")
	mirror("promote").expect(0, "would promote topic orders", "nothing was changed")

	promote := mirror("promote", "--interval", "100ms", "--quiet-period", "1s", "--execute")
	promote.await(`waiting: topic "orders" is still receiving messages`)
	promote.await(`waiting: group "billing" still has consumers`)
	orders.stop()
	orders.write() // the group can't read this transaction yet, so it moves with a backlog
	stopBilling()
	promote.await(`waiting: topic "orders" partition \d has an open transaction`)
	orders.end(true)
	promote.expect(0, "copied the offsets of group billing", "promoted topic orders")
	mirror("promote", "--execute").expect(0, "topic orders is already promoted")
	run.await(`no longer mirrored" topic=orders`)
	must(t, run.Process.Signal(syscall.SIGTERM))
	run.expect(0, "exiting")

	for topic, partitions := range map[string]int{"orders": 3, "customers": 1, "clicks": 1} {
		if got, want := logBounds(t, pulsemq, topic, partitions), logBounds(t, kafka, topic, partitions); !slices.Equal(got, want) {
			t.Fatalf("topic %s: PulseMQ's log starts and ends are %v, but Kafka's are %v", topic, got, want)
		}
		if got, want := committedMessages(t, pulsemq, topic, partitions), committedMessages(t, kafka, topic, partitions); !slices.Equal(got, want) {
			t.Fatalf("topic %s: PulseMQ's %d messages differ from Kafka's %d", topic, len(got), len(want))
		}
	}
	if described := pulsemq.pulsectl("", "topic", "describe", "customers", "-o", "json"); !strings.Contains(described,
		`"key":"cleanup.policy","value":"compact"`) {
		t.Errorf("the topic is not compacted in PulseMQ: %s", described)
	}

	// The applications restart with the new address.
	inKafka := billing.count()
	orders.connect(pulsemq)
	orders.write()
	orders.end(true)
	stopBilling = billing.start(pulsemq)
	processtest.Eventually(t, func() bool { return billing.count() >= len(orders.committed) })
	stopBilling()
	for _, order := range orders.committed {
		if n := billing.processed[order]; n != 1 {
			t.Fatalf("%s was processed %d times, want once", order, n)
		}
	}
	if inKafka == 0 || len(billing.processed) != len(orders.committed) || orders.aborted == 0 {
		t.Errorf("the group processed %d orders, %d of them in Kafka; want the %d committed ones and none of %d aborted transactions",
			len(billing.processed), inKafka, len(orders.committed), orders.aborted)
	}
}

// orders is an application that writes compressed messages in transactions.
type orders struct {
	t         *testing.T
	client    *kgo.Client
	stop      func()
	next      int
	open      []string
	committed []string
	aborted   int
}

// startOrders writes transactions until it is stopped, and aborts every third.
func startOrders(t *testing.T, b *broker) *orders {
	o := &orders{t: t}
	o.connect(b)
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for n := 0; !stopped.Load() && !t.Failed(); n++ {
			o.write()
			o.end(n%3 != 0)
		}
	})
	o.stop = func() {
		stopped.Store(true)
		running.Wait()
	}
	t.Cleanup(o.stop)
	return o
}

func (o *orders) connect(b *broker) {
	o.client = newTransactional(o.t, b, "orders", kgo.ProducerBatchCompression(kgo.ZstdCompression()))
}

func (o *orders) check(err error) {
	if err != nil {
		o.t.Errorf("writing orders: %v", err)
	}
}

// write begins a transaction with messages for each partition.
func (o *orders) write() {
	o.check(o.client.BeginTransaction())
	var records []*kgo.Record
	for range 30 {
		o.next++
		key := fmt.Sprint("order-", o.next)
		o.open = append(o.open, key)
		records = append(records, &kgo.Record{Topic: "orders", Partition: int32(o.next % 3), Key: []byte(key),
			Value: []byte(strings.Repeat(key, 20)), Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte(key)}}})
	}
	o.check(o.client.ProduceSync(within(o.t), records...).FirstErr())
}

func (o *orders) end(commit bool) {
	o.check(o.client.EndTransaction(within(o.t), kgo.TransactionEndTry(commit)))
	if commit {
		o.committed = append(o.committed, o.open...)
	} else {
		o.aborted++
	}
	o.open = nil
}

// billing is a consumer group that commits after each poll.
type billing struct {
	t         *testing.T
	mu        sync.Mutex
	processed map[string]int
}

func (b *billing) count() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.processed)
}

// start starts a consumer, and returns a function that shuts it down cleanly.
func (b *billing) start(at *broker) (stop func()) {
	client := newClient(b.t, at, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))
	ctx, cancel := context.WithCancel(b.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			records := client.PollRecords(ctx, 500).Records()
			b.mu.Lock()
			for _, r := range records {
				b.processed[string(r.Key)]++
			}
			b.mu.Unlock()
			if err := client.CommitRecords(within(b.t), records...); err != nil {
				b.t.Errorf("committing: %v", err)
			}
		}
	})
	stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		client.Close()
	})
	b.t.Cleanup(stop)
	return stop
}

// createKafkaTopic creates a topic. Each setting has the form key=value.
func createKafkaTopic(t *testing.T, b *broker, name string, partitions int32, settings ...string) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: 1}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(within(t), newClient(t, b))
	must(t, err)
	must(t, kerr.ErrorForCode(response.Topics[0].ErrorCode))
}

// writeCompactedTopic returns once Kafka has removed records from the middle of a compressed batch,
// and has marked a tombstone's batch with the time of its removal.
func writeCompactedTopic(t *testing.T, b *broker, topic string) {
	createKafkaTopic(t, b, topic, 1, "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0")
	client := newClient(t, b, kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.ManualFlushing())
	send := func(keys ...string) {
		for _, key := range keys {
			r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(strings.Repeat(key, 200))}
			if key == "deleted" {
				r.Value = nil
			}
			client.Produce(within(t), r, nil)
		}
		must(t, client.Flush(within(t)))
	}
	send("c")
	send("a", "b", "a", "deleted", "c", "b", "d")
	send("d")
	// Kafka doesn't compact the newest segment. Each of these messages has a new key, so a later
	// compaction has nothing more to remove.
	n := 0
	processtest.Eventually(t, func() bool {
		n++
		send(fmt.Sprint("filler-", n))
		return len(committedMessages(t, b, topic, 1)) == 5+n
	})
}

// writeTrimmedTopic writes a topic with broker timestamps whose log starts in the middle of a batch.
func writeTrimmedTopic(t *testing.T, b *broker, topic string) {
	createKafkaTopic(t, b, topic, 1, "message.timestamp.type=LogAppendTime")
	client := newClient(t, b, kgo.ProducerBatchCompression(kgo.GzipCompression()), kgo.ManualFlushing())
	for i := range 100 {
		client.Produce(within(t), &kgo.Record{Topic: topic, Value: fmt.Append(nil, "click number ", i)}, nil)
	}
	must(t, client.Flush(within(t)))
	request := kmsg.NewPtrDeleteRecordsRequest()
	request.Topics = []kmsg.DeleteRecordsRequestTopic{
		{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 40}}}}
	response, err := request.RequestWith(within(t), client)
	must(t, err)
	must(t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
}

// logBounds returns each partition's log start, and then each partition's end.
func logBounds(t *testing.T, b *broker, topic string, partitions int) []int64 {
	client, bounds := newClient(t, b), make([]int64, 2*partitions)
	for i := range bounds {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = int32(i%partitions), int64(i/partitions-2)
		request := kmsg.NewPtrListOffsetsRequest()
		request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
		response, err := request.RequestWith(within(t), client)
		must(t, err)
		must(t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
		bounds[i] = response.Topics[0].Partitions[0].Offset
	}
	return bounds
}

// committedMessages describes every field of a topic's committed messages that a mirror must preserve.
// Each partition must end with a message or a transaction marker.
func committedMessages(t *testing.T, b *broker, topic string, partitions int) (messages []string) {
	ends := logBounds(t, b, topic, partitions)[partitions:]
	client := newClient(t, b, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond))
	defer client.Close()
	for ctx := within(t); partitions > 0; {
		fetches := client.PollFetches(ctx)
		must(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			if r.Offset == ends[r.Partition]-1 {
				partitions--
			}
			if !r.Attrs.IsControl() {
				messages = append(messages, fmt.Sprintf("%d %d %q %q %v %q %d %d", r.Partition, r.Offset, r.Key, r.Value,
					r.Value == nil, r.Headers, r.Timestamp.UnixMilli(), r.Attrs.TimestampType()))
			}
		}
	}
	slices.Sort(messages)
	return messages
}
