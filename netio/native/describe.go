package native

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// describeTopic handles DESCRIBE_TOPIC. It sends one shard request per partition.
func (s *session) describeTopic(id uint64, m *proto.DescribeTopicRequest) *proto.Error {
	topic, e := s.scope().Topic(m.Name, m.TopicID)
	if e != nil && e.Code == proto.CodeNotLeader && m.Name != "" { // an outdated node doesn't know the name
		e = s.unknownTopic(m.Name)
	}
	if e != nil && e.Code == proto.CodeUnknownTopic {
		// Programs ask this to learn whether a topic exists, so it is not one of the client's errors.
		s.reactor.Stats.Fail(e.Code)
		return s.respond(id, e)
	}
	if e == nil && !core.IsCoordinatorTopic(topic.Name) {
		e = s.conn.AllowUnlessDenied(proto.ResourceTopic, topic.Name, access.DescribeConfigs)
	}
	if e != nil {
		return e
	}
	parts := &describeParts{topicParts: topicParts{s.scope(), mail.RequestDescribe, topic}}
	return s.gather(id, len(topic.Partitions), parts, func() {
		parts.response = proto.DescribeTopicResponse{
			TopicID:    topic.ID,
			Name:       topic.Name,
			Replicas:   uint16(topic.Factor(len(s.reactor.View().Brokers()))),
			Partitions: make([]proto.PartitionDescription, len(topic.Partitions)),
			Configs:    topicConfigs(topic),
		}
		if v, ok := s.reactor.View().(interface{ IsDeadLetterTopic(string) bool }); ok {
			parts.response.ReceivesDeadLetters = v.IsDeadLetterTopic(topic.Name)
		}
	})
}

// corruptRangesMax limits the corrupt ranges listed in one response, across all partitions. Each
// partition still reports its total count.
const corruptRangesMax = 1_000

type describeParts struct {
	topicParts
	corruptRanges int // listed so far
	response      proto.DescribeTopicResponse
}

func (d *describeParts) failed(i int, e *proto.Error) {
	d.scope.Stats.Fail(e.Code)
	leader := &d.topic.Partitions[i]
	d.response.Partitions[i] = proto.PartitionDescription{
		Error:          *e,
		Leader:         uint32(leader.Leader),
		LeaderEpoch:    int32(leader.LeaderEpoch),
		Replicas:       leader.AppendReplicas(nil),
		LogStartOffset: -1,
		HighWatermark:  -1,
		LogEndOffset:   -1,
	}
}

func (d *describeParts) onResponse(i int, a *mail.Response) {
	leader := uint32(d.topic.Partitions[i].Leader)
	d.response.Partitions[i] = proto.PartitionDescription{
		Leader:         leader,
		LeaderEpoch:    int32(a.LeaderEpoch),
		Replicas:       d.topic.Partitions[i].AppendReplicas(nil),
		LogStartOffset: int64(a.LogStartOffset),
		HighWatermark:  int64(a.HighWatermark),
		LogEndOffset:   int64(a.LogEndOffset),
		SizeBytes:      uint64(max(0, a.SizeBytes)),

		ActualHighWatermark: actualHighWatermark(a),
	}
	if described, ok := a.Body.(*proto.PartitionDescription); ok {
		p := &d.response.Partitions[i]
		p.Storage, p.Shard = d.trimmed(described.Storage), described.Shard
	}
}

// actualHighWatermark returns the tagged field of that name. It is 0, and therefore absent, unless
// records are waiting for an open transaction.
func actualHighWatermark(a *mail.Response) int64 {
	if a.Blocked == 0 {
		return 0
	}
	return int64(a.HighWatermark + a.Blocked)
}

// trimmed returns the leader's storage details for a partition, trimmed to the response's limit.
func (d *describeParts) trimmed(s *proto.PartitionStorage) *proto.PartitionStorage {
	s.Damages = s.Damages[:min(len(s.Damages), corruptRangesMax-d.corruptRanges)]
	d.corruptRanges += len(s.Damages)
	return s
}

func (d *describeParts) finish() proto.Message { return &d.response }

// topicConfigs lists a topic's settings in the order of their keys.
func topicConfigs(topic *core.Topic) []proto.TopicConfigEntry {
	settings := topic.Config.List(topic.Overrides)
	entries := make([]proto.TopicConfigEntry, len(settings))
	for i, key := range core.TopicKeys() {
		source := proto.ConfigSourceDefault
		if settings[i].Source == core.SourceTopic {
			source = proto.ConfigSourceTopic
		}
		entries[i] = proto.TopicConfigEntry{Key: key.Name, Value: settings[i].Value, Source: source, Doc: key.Doc}
	}
	slices.SortFunc(entries, func(a, b proto.TopicConfigEntry) int { return strings.Compare(a.Key, b.Key) })
	return entries
}
