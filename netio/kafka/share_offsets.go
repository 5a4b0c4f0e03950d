package kafka

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// describeShareOffsets returns the offset of a group's oldest unsettled record in each partition.
func (s *session) describeShareOffsets(m *kmsg.DescribeShareGroupOffsetsRequest) {
	all := slices.ContainsFunc(m.Groups, func(g kmsg.DescribeShareGroupOffsetsRequestGroup) bool { return g.Topics == nil })
	names := make([]string, len(m.Groups))
	for i := range m.Groups {
		names[i] = m.Groups[i].GroupID
	}
	s.checkView(all, names, func(current bool) { s.fetchShareOffsets(m, names, current) })
}

func (s *session) fetchShareOffsets(m *kmsg.DescribeShareGroupOffsetsRequest, names []string, viewIsCurrent bool) {
	p := &plan{session: s}
	requested := distinct(m.Groups, func(g kmsg.DescribeShareGroupOffsetsRequestGroup) string {
		return g.GroupID
	})
	found := make([]kmsg.OffsetFetchResponseGroup, len(requested))
	for i, g := range requested {
		var topics []kmsg.OffsetFetchRequestGroupTopic
		for _, t := range g.Topics {
			topics = append(topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Topic,
				Partitions: t.Partitions})
		}
		if found[i].Group = g.GroupID; g.Topics == nil {
			p.fetchAllOffsets(false, viewIsCurrent, &found[i])
		} else {
			p.fetchOffsets(topics, false, false, &found[i])
		}
	}
	p.nextUnlessDeposed(names, func() {
		response := &kmsg.DescribeShareGroupOffsetsResponse{}
		for _, g := range found {
			group := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.Group,
				ErrorCode: g.ErrorCode}
			for _, t := range g.Topics {
				topic := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: t.Topic,
					TopicID: t.TopicID}
				for _, o := range t.Partitions {
					topic.Partitions = append(topic.Partitions,
						kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{Partition: o.Partition,
							StartOffset: o.Offset, LeaderEpoch: -1, ErrorCode: o.ErrorCode})
				}
				group.Topics = append(group.Topics, topic)
			}
			response.Groups = append(response.Groups, group)
		}
		s.respond(response)
	})
}

// alterShareOffsets resets the offsets of a group that has no members.
func (s *session) alterShareOffsets(m *kmsg.AlterShareGroupOffsetsRequest) {
	w := &offsetWrites{GroupOffsets: mail.GroupOffsets{Op: mail.OffsetsSeekQueue}}
	response := &kmsg.AlterShareGroupOffsetsResponse{}
	for _, t := range m.Topics {
		topic := s.topic(t.Topic, access.ResetOffsets)
		result := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic,
			Partitions: make([]kmsg.AlterShareGroupOffsetsResponseTopicPartition,
				len(t.Partitions))}
		for i, requested := range t.Partitions {
			r := &result.Partitions[i]
			switch r.Partition = requested.Partition; {
			case !hasOffsets(topic, requested.Partition):
				r.ErrorCode, r.ErrorMessage = errorOf(cmp.Or(topic.err, errUnknownPartition))
			case requested.StartOffset < 0:
				r.ErrorCode, r.ErrorMessage = errorOf(errNegativeOffset)
			default:
				result.TopicID = topic.ID
				w.add(mail.GroupOffset{Topic: topic.Topic, Offset: requested.StartOffset, LastEpoch: -1,
					Number: core.PartitionNumber(requested.Partition)}, &r.ErrorCode)
			}
		}
		response.Topics = append(response.Topics, result)
	}
	s.alterOffsets(m.GroupID, w, "a group's offsets were changed", func(e *proto.Error) {
		response.ErrorCode, response.ErrorMessage, response.Topics = groupCodeOf(e), &e.Text, nil
	}).respond(response)
}

// deleteShareOffsets deletes topics' offsets from a group that has no members.
func (s *session) deleteShareOffsets(m *kmsg.DeleteShareGroupOffsetsRequest) {
	w := &offsetWrites{GroupOffsets: mail.GroupOffsets{Op: mail.OffsetsDeleteQueue}}
	topics := distinct(m.Topics, func(t kmsg.DeleteShareGroupOffsetsRequestTopic) string {
		return t.Topic
	})
	response := &kmsg.DeleteShareGroupOffsetsResponse{
		Topics: make([]kmsg.DeleteShareGroupOffsetsResponseTopic, len(topics))}
	for i, t := range topics {
		r, topic := &response.Topics[i], s.topic(t.Topic, access.ResetOffsets)
		if r.Topic = t.Topic; !hasOffsets(topic, 0) {
			r.ErrorCode, r.ErrorMessage = errorOf(cmp.Or(topic.err, errUnknownTopic))
			continue
		}
		r.TopicID = topic.ID
		for number := range topic.Partitions {
			w.add(mail.GroupOffset{Topic: topic.Topic, Number: core.PartitionNumber(number),
				Offset: -1, LastEpoch: -1}, &r.ErrorCode)
		}
	}
	s.alterOffsets(m.GroupID, w, "a group's offsets were changed", func(e *proto.Error) {
		response.ErrorCode, response.ErrorMessage, response.Topics = groupCodeOf(e), &e.Text, nil
	}).respond(response)
}
