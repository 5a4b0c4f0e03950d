package native

import (
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// verifyTopic handles VERIFY_TOPIC. It sends one shard request per partition.
func (s *session) verifyTopic(id uint64, m *proto.VerifyTopicRequest) *proto.Error {
	topic, e := s.scope().Topic(m.Name, m.TopicID)
	if e != nil {
		return e
	}
	parts := &verifyParts{topicParts: topicParts{s.scope(), mail.RequestVerify, topic}}
	return s.gather(id, len(topic.Partitions), parts, func() {
		parts.response = proto.VerifyTopicResponse{TopicID: topic.ID, Name: topic.Name,
			Partitions: make([]proto.VerifyPartition, len(topic.Partitions))}
	})
}

type verifyParts struct {
	topicParts
	response proto.VerifyTopicResponse
}

func (v *verifyParts) failed(i int, e *proto.Error) {
	v.scope.Stats.Fail(e.Code)
	v.response.Partitions[i] = proto.VerifyPartition{Error: *e}
}

func (v *verifyParts) onResponse(i int, a *mail.Response) {
	if described, ok := a.Body.(*proto.PartitionDescription); ok {
		v.response.Partitions[i].SealedBytes = described.Storage.SealedBytes
	}
}

func (v *verifyParts) finish() proto.Message { return &v.response }
