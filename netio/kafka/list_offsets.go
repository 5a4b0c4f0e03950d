package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Special timestamps in ListOffsets.
const (
	offsetLatest        = -1
	offsetEarliest      = -2
	offsetMaxTimestamp  = -3
	offsetEarliestLocal = -4 // earliest on the leader's disk
	offsetLatestTiered  = -5 // latest in tiered storage
)

// listOffsets handles ListOffsets, with one part per partition.
func (s *session) listOffsets(m *kmsg.ListOffsetsRequest) {
	if encoded := exportOf(m); encoded != nil {
		s.export(encoded)
		return
	}
	l := &listOffsetsParts{session: s, uncommitted: m.IsolationLevel == readUncommitted}
	response := &kmsg.ListOffsetsResponse{Topics: make([]kmsg.ListOffsetsResponseTopic, len(m.Topics))}
	for i := range m.Topics {
		t := &response.Topics[i]
		t.Topic = m.Topics[i].Topic
		t.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, len(m.Topics[i].Partitions))
		topic := s.topic(t.Topic, proto.RightSee)
		for j := range m.Topics[i].Partitions {
			requested := &m.Topics[i].Partitions[j]
			t.Partitions[j].Partition = requested.Partition
			l.parts = append(l.parts, offsetLookup{topic, requested.Timestamp, requested.CurrentLeaderEpoch,
				&t.Partitions[j]})
		}
	}
	s.scatter(len(l.parts), l, func() { s.respond(response) })
}

type listOffsetsParts struct {
	session *session
	parts   []offsetLookup

	uncommitted bool
}

type offsetLookup struct {
	topic     authorizedTopic
	timestamp int64
	epoch     int32 // leader epoch according to the client
	result    *kmsg.ListOffsetsResponseTopicPartition
}

func (l *listOffsetsParts) build(part int, q *mail.Request) *proto.Error {
	p := &l.parts[part]
	partition, e := l.session.partition(p.topic, p.result.Partition)
	if e != nil {
		return e
	}
	q.Kind, q.Partition, q.Uncommitted = mail.RequestListOffset, partition.ID, l.uncommitted
	q.LeaderEpoch = expectedEpoch(partition, p.epoch)
	switch {
	case p.timestamp >= 0:
		q.Lookup, q.Timestamp = mail.LookupTime, p.timestamp
	case p.timestamp == offsetLatest:
		q.Lookup = mail.LookupLatest
	case p.timestamp == offsetEarliest:
		q.Lookup = mail.LookupEarliest
	case p.timestamp == offsetEarliestLocal:
		q.Lookup = mail.LookupEarliestLocal
	case p.timestamp == offsetLatestTiered:
		q.Lookup = mail.LookupLatestTiered
	case p.timestamp >= proto.KafkaAppendTimeBase && p.timestamp < proto.KafkaAppendTimeBase/2:
		q.Lookup, q.Timestamp = mail.LookupAppendTime, p.timestamp-proto.KafkaAppendTimeBase
	case p.timestamp == offsetMaxTimestamp:
		q.Lookup = mail.LookupMaxTimestamp
	default:
		return proto.CodeInvalidRequest.Errorf("invalid timestamp %d: must be a time in milliseconds, or one of the special values -1 to -5",
			p.timestamp)
	}
	return nil
}

func (l *listOffsetsParts) done(part int, a *mail.Response, e *proto.Error) {
	r := l.parts[part].result
	r.Timestamp, r.Offset, r.LeaderEpoch = -1, -1, -1
	switch {
	case e != nil:
		r.ErrorCode = int16(codeOf(e))
	case a.Offset >= 0 || l.parts[part].timestamp != offsetLatestTiered:
		r.Timestamp, r.Offset = a.Timestamp, int64(a.Offset)
		r.LeaderEpoch = reportedEpoch(&l.parts[part].topic.Partitions[r.Partition], a.LeaderEpoch)
	}
}
