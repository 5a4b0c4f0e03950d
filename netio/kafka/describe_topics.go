package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// describedPartitionsMax limits a page of DescribeTopicPartitions, as in Kafka.
const describedPartitionsMax = 2000

// describeTopicPartitions returns the same information as Metadata, in pages.
func (s *session) describeTopicPartitions(m *kmsg.DescribeTopicPartitionsRequest) {
	var names []string
	for _, t := range m.Topics {
		names = append(names, t.Topic)
	}
	if len(names) == 0 {
		s.eachTopic(func(t *core.Topic) { names = append(names, t.Name) })
	}
	slices.Sort(names)
	response, brokers := &kmsg.DescribeTopicPartitionsResponse{}, s.brokers()
	remaining := min(max(m.ResponsePartitionLimit, 1), describedPartitionsMax)
	for _, name := range slices.Compact(names) {
		if m.Cursor != nil && name < m.Cursor.Topic {
			continue
		}
		if remaining == 0 {
			response.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name}
			break
		}
		t := s.describeRequested(&kmsg.MetadataRequestTopic{Topic: &name}, brokers)
		topic := kmsg.DescribeTopicPartitionsResponseTopic{ErrorCode: t.ErrorCode, Topic: t.Topic,
			TopicID: t.TopicID, IsInternal: t.IsInternal,
			AuthorizedOperations: s.operations(t.ErrorCode == 0, proto.ResourceTopic, name)}
		for _, p := range t.Partitions {
			if m.Cursor != nil && name == m.Cursor.Topic && p.Partition < m.Cursor.Partition {
				continue
			}
			if remaining == 0 {
				response.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: name,
					Partition: p.Partition}
				break
			}
			remaining--
			topic.Partitions = append(topic.Partitions,
				kmsg.DescribeTopicPartitionsResponseTopicPartition{
					Partition: p.Partition, LeaderID: p.Leader, LeaderEpoch: p.LeaderEpoch,
					Replicas: p.Replicas, ISR: p.ISR, OfflineReplicas: p.OfflineReplicas,
					EligibleLeaderReplicas: []int32{}, LastKnownELR: []int32{}})
		}
		if response.Topics = append(response.Topics, topic); response.NextCursor != nil {
			break
		}
	}
	s.respond(response)
}
