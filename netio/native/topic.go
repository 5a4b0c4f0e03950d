package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// admin sends a metadata command to the shard of the metadata partition. The message is newly
// allocated, because the shard keeps it beyond this event.
func (s *session) admin(id uint64, command proto.Command, p []byte) *proto.Error {
	m := proto.NewRequest(command)
	if err := m.Decode(p); err != nil {
		return proto.AsError(err)
	}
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
	r := s.reactor
	request := mail.Request{
		Kind:      mail.RequestAdmin,
		Version:   s.in.header.Version,
		ID:        id,
		Partition: core.MetadataPartition,
		Wait:      s.timeout(timeoutMs),
		Received:  r.Now(),
		Body:      m,
	}
	return s.forward(&request, s.topicChange(m))
}

// deleteRecords passes DELETE_RECORDS to the owner of the partition.
func (s *session) deleteRecords(id uint64, p []byte) *proto.Error {
	r := s.reactor
	var m proto.DeleteRecordsRequest
	if err := m.Decode(p); err != nil {
		return proto.AsError(err)
	}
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
		Version:     s.in.header.Version,
		ID:          id,
		Partition:   partition.ID,
		LeaderEpoch: core.LeaderEpoch(m.LeaderEpoch),
		Offset:      core.Offset(m.BeforeOffset),
		Wait:        s.timeout(m.TimeoutMs),
		Received:    r.Now(),
	}
	return s.forward(&request, &change{message: "records were deleted", routine: topic.Config.Mirror,
		attrs: []any{"topic", topic.Name, "partition", m.Partition, "before_offset", m.BeforeOffset}})
}
