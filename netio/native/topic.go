package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// admin sends a metadata command to the shard of the metadata partition. The message is newly
// allocated, because the shard keeps it beyond this event.
func (s *session) admin(id uint64, command proto.Command, p []byte) {
	var m proto.Message
	var timeout *uint32
	switch command {
	case proto.CommandCreateTopic:
		request := &proto.CreateTopicRequest{}
		m, timeout = request, &request.TimeoutMs
	case proto.CommandAlterCluster:
		request := &proto.AlterClusterRequest{}
		m, timeout = request, &request.TimeoutMs
	case proto.CommandDescribeCluster:
		m, timeout = &proto.DescribeClusterRequest{}, new(uint32)
	case proto.CommandDeleteTopic:
		request := &proto.DeleteTopicRequest{}
		m, timeout = request, &request.TimeoutMs
	case proto.CommandAlterTopic:
		request := &proto.AlterTopicRequest{}
		m, timeout = request, &request.TimeoutMs
	case proto.CommandAlterQueue:
		request := &proto.AlterQueueRequest{}
		m, timeout = request, &request.TimeoutMs
	default:
		request := &proto.InitProducerRequest{}
		m, timeout = request, new(uint32)
	}
	if err := m.Decode(p); err != nil {
		s.reject(id, proto.AsError(err))
		return
	}
	if e := s.allowChange(m); e != nil {
		s.reject(id, e)
		return
	}
	r := s.reactor
	request := mail.Request{
		Kind:      mail.RequestAdmin,
		Version:   s.in.header.Version,
		ID:        id,
		Partition: core.MetadataPartition,
		Wait:      s.timeout(*timeout),
		Received:  r.Now(),
		Body:      m,
	}
	if !s.send(r.Shard(core.MetadataPartition), &request) {
		s.reject(id, netio.ErrOverloaded)
		return
	}
	s.trackChange(id, s.topicChange(m))
}

// deleteRecords passes DELETE_RECORDS to the owner of the partition.
func (s *session) deleteRecords(id uint64, p []byte) {
	r := s.reactor
	var m proto.DeleteRecordsRequest
	if err := m.Decode(p); err != nil {
		s.reject(id, proto.AsError(err))
		return
	}
	topic, partition, e := s.scope().Partition(m.TopicID, m.Partition)
	if e == nil && m.BeforeOffset < -1 {
		e = proto.CodeInvalidRequest.Errorf("invalid before_offset %d: must be an offset, or -1 for the high watermark",
			m.BeforeOffset)
	}
	if e != nil {
		s.reject(id, e)
		return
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
	if !s.send(r.Shard(partition.ID), &request) {
		s.reject(id, netio.ErrOverloaded)
		return
	}
	s.trackChange(id, &change{message: "records were deleted", routine: topic.Config.Mirror,
		attrs: []any{"topic", topic.Name, "partition", m.Partition, "before_offset", m.BeforeOffset}})
}
