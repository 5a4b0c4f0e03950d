package backup

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestANegativeCommitIsRestored(t *testing.T) {
	const earliest = -2 // as kafkajs commits it
	source, dir := startBroker(t, "kafka.port=0"), t.TempDir()
	source.create("t")
	source.produce("t", "k=v")
	d, err := source.DescribeTopic(source.ctx, "t")
	must(t, err)
	client, err := kgo.NewClient(kgo.SeedBrokers(source.node.Kafka))
	must(t, err)
	defer client.Close()
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.Topics = "g", []kmsg.OffsetCommitRequestTopic{{Topic: "t", TopicID: d.ID,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: earliest, LeaderEpoch: -1}}}}
	response, err := request.RequestWith(source.ctx, client)
	must(t, err)
	must(t, kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode))
	source.backUp(dir)

	for _, b := range []*broker{source, restored(t, dir)} {
		offsets, err := b.GroupOffsets(b.ctx, "g") // pulsectl group lag prints these
		if must(t, err); len(offsets) != 1 || offsets[0].Committed != -1 || offsets[0].NegativeCommit != earliest || offsets[0].Lag() != 1 {
			t.Errorf("got %+v, want the negative commit and a lag of 1", offsets)
		}
	}
}
