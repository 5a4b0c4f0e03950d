package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// admin sends a metadata command to the shard of the metadata partition.
func (s *session) admin(id uint64, m proto.Message) *proto.Error {
	if e := s.allowChange(m); e != nil {
		return e
	}
	var timeoutMs uint32
	switch m := m.(type) {
	case *proto.CreateTopicRequest:
		timeoutMs = m.TimeoutMs
	case *proto.AlterClusterRequest:
		timeoutMs = m.TimeoutMs
	case *proto.DeleteTopicRequest:
		timeoutMs = m.TimeoutMs
	case *proto.AlterTopicRequest:
		timeoutMs = m.TimeoutMs
	case *proto.AlterQueueRequest:
		timeoutMs = m.TimeoutMs
	}
	return s.forwardAdmin(id, m, timeoutMs, s.topicChange(m))
}

// deleteRecords passes DELETE_RECORDS to the owner of the partition.
func (s *session) deleteRecords(id uint64, m *proto.DeleteRecordsRequest) *proto.Error {
	topic, partition, e := s.scope().Partition(m.TopicID, m.Partition)
	if e == nil && m.BeforeOffset < -1 {
		e = proto.CodeInvalidRequest.Errorf("invalid before_offset %d: must be an offset, or -1 for the high watermark",
			m.BeforeOffset)
	}
	if e != nil {
		return e
	}
	request := mail.Request{
		Kind:        mail.RequestTrim,
		Partition:   partition.ID,
		LeaderEpoch: core.LeaderEpoch(m.LeaderEpoch),
		Offset:      core.Offset(m.BeforeOffset),
		Wait:        s.timeout(m.TimeoutMs),
	}
	return s.forward(id, &request, &change{message: "records were deleted", routine: topic.Config.Mirror,
		attrs: []any{"topic", topic.Name, "partition", m.Partition, "before_offset", m.BeforeOffset}})
}
