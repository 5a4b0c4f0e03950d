package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// toldEpoch is a leader epoch as clients are told it. They compare all that they hear with that of
// Metadata, and wait for it to catch up. So where the metadata do not know the epoch, because a
// broker outside of a cluster raises it by itself, it is -1: a broker without epochs.
func toldEpoch(p *core.TopicPartition, epoch core.LeaderEpoch) int32 {
	if p.LeaderEpoch < 0 {
		return -1
	}
	return int32(epoch)
}

// believedEpoch is the leader epoch that a request is checked against; -1 is none.
func believedEpoch(p *core.TopicPartition, epoch int32) core.LeaderEpoch {
	return core.LeaderEpoch(max(toldEpoch(p, core.LeaderEpoch(epoch)), -1))
}

// offsetForLeaderEpoch tells where epochs end. Consumers ask a new leader, to learn whether what
// they have read is still in the log.
func (s *session) offsetForLeaderEpoch(m *kmsg.OffsetForLeaderEpochRequest) {
	p, response := &plan{session: s}, &kmsg.OffsetForLeaderEpochResponse{}
	for _, t := range m.Topics {
		topic := s.topic(t.Topic, proto.RightSee)
		results := make([]kmsg.OffsetForLeaderEpochResponseTopicPartition, len(t.Partitions))
		for i, asked := range t.Partitions {
			q := mail.Request{Kind: mail.RequestListOffset, Lookup: mail.LookupEpochEnd,
				LastEpoch: core.LeaderEpoch(asked.LeaderEpoch)}
			if partition, e := s.partition(topic, asked.Partition); e == nil {
				q.LeaderEpoch = believedEpoch(partition, asked.CurrentLeaderEpoch)
			}
			p.ask(topic, asked.Partition, q, func(a *mail.Answer, e *proto.Error) {
				r := &results[i]
				r.Partition, r.ErrorCode, r.LeaderEpoch, r.EndOffset = asked.Partition,
					int16(codeOf(e)), -1, -1
				if e == nil {
					r.LeaderEpoch, r.EndOffset = int32(a.LeaderEpoch), int64(a.Offset)
				}
			})
		}
		response.Topics = append(response.Topics,
			kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.Topic, Partitions: results})
	}
	p.answer(response)
}
