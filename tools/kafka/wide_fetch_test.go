package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A response's memory is counted in whole slabs, which must not limit it to a few partitions.
func TestOneFetchReadsManySmallPartitions(t *testing.T) {
	const partitions = 128
	b := startBroker(t, "memory.limit=256MiB")
	c := newClient(t, b, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	createTopic(t, c, "wide", partitions)
	expectAll := func(when string, offset int64) {
		m := kmsg.NewPtrFetchRequest()
		m.Version, m.MinBytes, m.MaxWaitMillis = 12, 1, 5000
		m.Topics = []kmsg.FetchRequestTopic{{Topic: "wide"}}
		for number := range int32(partitions) {
			m.Topics[0].Partitions = append(m.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{
				Partition: number, CurrentLeaderEpoch: -1, FetchOffset: offset, PartitionMaxBytes: 1 << 20})
		}
		served := 0
		for _, p := range dial(t, b.kafka).ask(m).(*kmsg.FetchResponse).Topics[0].Partitions {
			if len(p.RecordBatches) > 0 {
				served++
			}
		}
		if served != partitions {
			t.Errorf("%s, from offset %d: %d of %d partitions have records", when, offset, served, partitions)
		}
	}
	for offset := range int64(10) {
		var records []*kgo.Record
		for number := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: "wide", Partition: number, Value: make([]byte, 500)})
		}
		must(t, c.ProduceSync(within(t), records...).FirstErr())
		expectAll("while tailing", offset)
	}
	expectAll("from memory", 0)
	b.Stop()
	b.Start()
	read(t, b, "wide", kgo.NewOffset().AtStart(), 10)
	expectAll("after a restart", 0)
}
