package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/tools/system/process/processtest"
)

// Consoles add up the sizes of a topic's replicas, and show an error for each replica that has none.
func TestLogDirsListEveryReplica(t *testing.T) {
	t.Parallel()
	const partitions, valueBytes = 3, 100_000
	nodes := startCluster(t)
	producer := newClient(t, nodes[0], kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	createTopic(t, producer, "orders", partitions)
	for partition := range int32(partitions) {
		must(t, producer.ProduceSync(within(t),
			&kgo.Record{Topic: "orders", Partition: partition, Value: make([]byte, valueBytes)}).FirstErr())
	}
	countReplicas := func(c conn) (count int) {
		m := c.ask(&kmsg.DescribeLogDirsRequest{Version: 4}).(*kmsg.DescribeLogDirsResponse)
		for _, topic := range m.Dirs[0].Topics {
			for _, p := range topic.Partitions {
				if p.Size >= valueBytes {
					count++
				}
			}
		}
		return count
	}
	for _, b := range nodes {
		c := dial(t, b.kafka)
		processtest.Eventually(t, func() bool { return countReplicas(c) == partitions })
	}

	nodes[1].Kill()
	nodes[2].Kill()
	if got := countReplicas(dial(t, nodes[0].kafka)); got != partitions {
		t.Errorf("without a quorum, the node reports the sizes of %d replicas, want %d", got, partitions)
	}
}
