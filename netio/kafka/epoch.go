package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// reportedEpoch returns the leader epoch to report to clients. A client compares each epoch that it
// receives with the epoch in Metadata, and waits until Metadata has caught up. A standalone broker
// raises epochs without updating the metadata, so it reports -1, which means "no epochs".
func reportedEpoch(p *core.TopicPartition, epoch core.LeaderEpoch) int32 {
	if p.LeaderEpoch < 0 {
		return -1
	}
	return int32(epoch)
}

// expectedEpoch returns the leader epoch to check a request against, or -1 for no check.
func expectedEpoch(p *core.TopicPartition, epoch int32) core.LeaderEpoch {
	return core.LeaderEpoch(max(reportedEpoch(p, core.LeaderEpoch(epoch)), -1))
}

// offsetForLeaderEpoch returns the end offsets of epochs. Consumers send it to a new leader to
// detect log truncation.
func (s *session) offsetForLeaderEpoch(m *kmsg.OffsetForLeaderEpochRequest) {
	p, response := &plan{session: s}, &kmsg.OffsetForLeaderEpochResponse{}
	for _, t := range m.Topics {
		topic := s.topic(t.Topic, proto.RightSee)
		results := make([]kmsg.OffsetForLeaderEpochResponseTopicPartition, len(t.Partitions))
		for i, requested := range t.Partitions {
			q := mail.Request{Kind: mail.RequestListOffset, Lookup: mail.LookupEpochEnd,
				LastEpoch: core.LeaderEpoch(requested.LeaderEpoch)}
			if partition, e := s.partition(topic, requested.Partition); e == nil {
				q.LeaderEpoch = expectedEpoch(partition, requested.CurrentLeaderEpoch)
			}
			p.add(topic, requested.Partition, q, func(a *mail.Response, e *proto.Error) {
				r := &results[i]
				r.Partition, r.ErrorCode, r.LeaderEpoch, r.EndOffset = requested.Partition,
					int16(codeOf(e)), -1, -1
				if e == nil {
					r.LeaderEpoch, r.EndOffset = int32(a.LeaderEpoch), int64(a.Offset)
				}
			})
		}
		response.Topics = append(response.Topics,
			kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.Topic, Partitions: results})
	}
	p.respond(response)
}
