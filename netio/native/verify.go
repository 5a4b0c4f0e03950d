package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// verifyTopic handles VERIFY_TOPIC. It sends one shard request per partition.
func (s *session) verifyTopic(id uint64, p []byte) {
	var m proto.VerifyTopicRequest
	if err := m.Decode(p); err != nil {
		s.reject(id, proto.AsError(err))
		return
	}
	topic, e := s.scope().Topic(m.Name, m.TopicID)
	if e != nil {
		s.reject(id, e)
		return
	}
	parts := &verifyParts{scope: s.scope(), version: s.in.header.Version, topic: topic}
	sc := s.gather(id, len(topic.Partitions), parts)
	if sc == nil {
		return
	}
	parts.response = proto.VerifyTopicResponse{TopicID: topic.ID, Name: topic.Name,
		Partitions: make([]proto.VerifyPartition, len(topic.Partitions))}
	sc.advance()
}

type verifyParts struct {
	scope    scope
	version  uint8
	topic    *core.Topic
	response proto.VerifyTopicResponse
}

func (v *verifyParts) build(i int, q *mail.Request) (core.ShardID, *proto.Error) {
	partition := &v.topic.Partitions[i]
	if e := v.scope.CheckLeader(partition); e != nil {
		return 0, e
	}
	q.Kind = mail.RequestVerify
	q.Version = v.version
	q.Partition = partition.ID
	q.LeaderEpoch = -1
	q.Wait = v.scope.settings.RequestTimeout
	return v.scope.Shard(partition.ID), nil
}

func (v *verifyParts) failed(i int, e *proto.Error) {
	v.scope.Stats.Fail(e.Code)
	v.response.Partitions[i] = proto.VerifyPartition{Error: *e}
}

func (v *verifyParts) onResponse(i int, a *mail.Response) {
	if s, ok := a.Body.(*proto.PartitionStorage); ok {
		v.response.Partitions[i].SealedBytes = s.SealedBytes
	}
}

func (v *verifyParts) finish() proto.Message { return &v.response }
