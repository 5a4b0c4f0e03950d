package kafka

import (
	"cmp"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// offsetWrites holds a request's offsets, with pointers to their error codes in the response.
type offsetWrites struct {
	mail.GroupOffsets
	results []offsetResult
	indexes map[core.PartitionID]int // indexes into Offsets
}

type offsetResult struct {
	index int
	code  *int16
}

// add adds an offset. If a partition is listed twice, the last offset wins.
func (w *offsetWrites) add(o mail.GroupOffset, result *int16) {
	if w.indexes == nil {
		w.indexes = make(map[core.PartitionID]int)
	}
	id := o.Topic.Partitions[o.Number].ID
	index, twice := w.indexes[id]
	if !twice {
		index, w.Offsets = len(w.Offsets), append(w.Offsets, o)
	}
	w.indexes[id], w.Offsets[index] = index, o
	w.results = append(w.results, offsetResult{index, result})
}

// addChecked adds an offset to commit or delete, or sets the result to the reason why it is invalid.
func (w *offsetWrites) addChecked(topic authorizedTopic, p *kmsg.OffsetCommitRequestTopicPartition,
	result *int16) {
	// Replace invalid UTF-8, as Kafka does, because native clients accept only valid text.
	switch metadata := string([]rune(textOf(p.Metadata))); {
	case topic.err != nil:
		*result = int16(codeOf(topic.err))
	case !hasOffsets(topic, p.Partition):
		*result = int16(codeUnknownTopicOrPartition)
	case len(metadata) > core.KafkaMetadataBytesMax:
		*result = int16(codeOffsetMetadataTooLarge)
	default:
		w.add(mail.GroupOffset{Topic: topic.Topic, Number: core.PartitionNumber(p.Partition),
			Offset: p.Offset, LastEpoch: max(p.LeaderEpoch, -1), Metadata: metadata}, result)
	}
}

// storedOffset encodes a committed offset. Kafka returns negative commits unchanged, and kafkajs uses -2 for
// earliest and -1 for latest. They are stored one lower, because a stored -1 means that there is no offset.
func storedOffset(committed int64) int64 {
	if committed >= 0 {
		return committed
	}
	return max(committed, math.MinInt64+1) - 1
}

// committedOffset is the inverse of storedOffset.
func committedOffset(stored int64) int64 {
	if stored < -1 {
		return stored + 1
	}
	return stored
}

// offsetCodeOf returns the Kafka code for the result of writing an offset.
func offsetCodeOf(o *mail.GroupOffset) int16 {
	switch o.Code {
	case proto.CodeNone:
		return o.RejectCode
	case proto.CodeUnknownTopic, proto.CodeOffsetOutOfRange, proto.CodeGroupKindMismatch:
		return int16(codes[o.Code])
	case proto.CodeGroupFull:
		return int16(codeInvalidCommitSize)
	}
	return int16(codeCoordinatorLoading) // the client retries
}

// hasOffsets reports whether the partition exists and groups can have offsets in it.
func hasOffsets(topic authorizedTopic, number int32) bool {
	return topic.err == nil && !core.TopicReserved(topic.Name) && number >= 0 &&
		int(number) < len(topic.Partitions)
}

// commitTopic authorizes a commit's group and then its topic, as Kafka does. The group is checked here too,
// because a commit without any valid partition is not sent to the coordinator.
func (s *session) commitTopic(group, name string) authorizedTopic {
	onGroup, onTopic := s.memberPermissions(group)
	if err := s.allowGroup(group, onGroup); err != nil {
		return authorizedTopic{err: err}
	}
	return s.topic(name, onTopic)
}

func (s *session) offsetCommit(m *kmsg.OffsetCommitRequest) {
	w := &offsetWrites{GroupOffsets: mail.GroupOffsets{Op: mail.OffsetsCommit, Member: m.MemberID,
		Instance: textOf(m.InstanceID), Generation: m.Generation}}
	response := &kmsg.OffsetCommitResponse{}
	for _, t := range m.Topics {
		topic := s.commitTopic(m.Group, t.Topic)
		results := make([]kmsg.OffsetCommitResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			results[i].Partition = p.Partition
			p.Offset = storedOffset(p.Offset)
			w.addChecked(topic, &p, &results[i].ErrorCode)
		}
		response.Topics = append(response.Topics,
			kmsg.OffsetCommitResponseTopic{Topic: t.Topic, Partitions: results})
	}
	if len(w.Offsets) == 0 {
		s.respond(response)
		return
	}
	p := &plan{session: s}
	p.group(&mail.KafkaCommand{Group: m.Group, Request: &w.GroupOffsets},
		func(_ *mail.Response, e *proto.Error) {
			for _, r := range w.results {
				switch {
				case e == nil:
					*r.code = offsetCodeOf(&w.Offsets[r.index])
				case e.Code == proto.CodeUnknownGroup && m.Version < 9:
					*r.code = int16(codeIllegalGeneration)
				default:
					*r.code = groupCodeOf(e)
				}
			}
		})
	p.nextUnlessDeposed([]string{m.Group}, func() { s.respond(response) })
}

func (s *session) offsetDelete(m *kmsg.OffsetDeleteRequest) {
	w := &offsetWrites{GroupOffsets: mail.GroupOffsets{Op: mail.OffsetsDelete}}
	response := &kmsg.OffsetDeleteResponse{}
	for _, t := range m.Topics {
		topic := s.topic(t.Topic, access.ResetOffsets)
		results := make([]kmsg.OffsetDeleteResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			results[i].Partition = p.Partition
			w.addChecked(topic, &kmsg.OffsetCommitRequestTopicPartition{Partition: p.Partition, Offset: -1, LeaderEpoch: -1},
				&results[i].ErrorCode)
		}
		response.Topics = append(response.Topics,
			kmsg.OffsetDeleteResponseTopic{Topic: t.Topic, Partitions: results})
	}
	s.alterOffsets(m.Group, w, "a group's offsets were deleted", func(e *proto.Error) {
		response.ErrorCode, response.Topics = groupCodeOf(e), nil
	}).respond(response)
}

// alterOffsets returns the plan for resetting or deleting offsets, which logs message if it succeeds. If the
// response has one error code for several partitions, it reports the first error.
func (s *session) alterOffsets(group string, w *offsetWrites, message string, rejected func(*proto.Error)) *plan {
	p := &plan{session: s}
	p.group(&mail.KafkaCommand{Group: group, Request: &w.GroupOffsets},
		func(_ *mail.Response, e *proto.Error) {
			if e != nil {
				rejected(e)
				return
			}
			for _, r := range w.results {
				*r.code = cmp.Or(*r.code, offsetCodeOf(&w.Offsets[r.index]))
			}
			s.logChange(message, "group", group)
		})
	return p
}

// textOf returns the value of a nullable string, or "" for null.
func textOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
