package kafka

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pulsemq/pulsemq/admin/operate"
	pulsemq "github.com/pulsemq/pulsemq/clients/go"
	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// batchSource remembers the node that the last batch came from.
type batchSource struct{ node atomic.Int32 }

func (s *batchSource) OnFetchBatchRead(b kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	s.node.Store(b.NodeID)
}

// franz-go reads every partition in its rack, follows a leader hint, and returns to the leaders when
// its rack's node is gone.
func TestFollowerFetchingAndLeaderHints(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, "broker.rack=near")
	createTopic(t, newClient(t, nodes[0]), "orders", 3)
	producer := newClient(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var source batchSource
	consumer := newClient(t, nodes[0], kgo.ConsumeTopics("orders"), kgo.Rack("near"), kgo.WithHooks(&source),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.MetadataMinAge(100*time.Millisecond))
	sent := 0
	pass := func(producer *kgo.Client, partition int32) (from int32) {
		t.Helper()
		sent++
		value := fmt.Sprint(sent)
		must(t, producer.ProduceSync(within(t), &kgo.Record{Topic: "orders", Partition: partition,
			Value: []byte(value)}).FirstErr())
		fetches := consumer.PollFetches(within(t))
		must(t, fetches.Err())
		if got := fetches.Records(); len(got) != 1 || string(got[0].Value) != value {
			t.Fatalf("got %d records, want only %q", len(got), value)
		}
		return source.node.Load()
	}
	for partition := range int32(3) {
		processtest.Eventually(t, func() bool { return pass(producer, partition) == 3 })
	}

	// This producer cannot refresh its metadata in time, so only a hint leads it to the new leader.
	hinted := newClient(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(time.Hour), kgo.MetadataMaxAge(time.Hour))
	pass(hinted, 0)
	leader, epoch, err := hinted.PartitionLeader("orders", 0)
	must(t, err)
	transferLeader(t, nodes[0], "orders", 0, uint32(leader%2+1))
	// An error without a hint would stall that producer, so wait until the old leader knows of the
	// transfer and the new one serves.
	processtest.Eventually(t, func() bool {
		return awaitBrokers(t, nodes[leader-1], 3).Topics[0].Partitions[0].LeaderEpoch > epoch
	})
	pass(producer, 0)
	pass(hinted, 0)

	nodes[2].Crash()
	for partition := range int32(3) {
		pass(producer, partition)
	}
}

func transferLeader(t *testing.T, b *broker, topic string, partition, to uint32) {
	client, err := pulsemq.Connect(within(t), b.native)
	must(t, err)
	defer client.Close()
	must(t, operate.TransferLeader(within(t), client.Admin(), topic, partition, to))
}
