package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// admin sends a metadata command to the shard of the metadata partition.
func (s *session) admin(id uint64, m proto.Message) *proto.Error {
	if e := s.allowChangeOrCount(m); e != nil {
		return e
	}
	var (
		timeoutMs uint32
		dryRun    bool
	)
	switch m := m.(type) {
	case *proto.CreateTopicRequest:
		timeoutMs, dryRun = m.TimeoutMs, m.ValidateOnly
	case *proto.AlterTopicRequest:
		timeoutMs, dryRun = m.TimeoutMs, m.ValidateOnly
	case *proto.AlterQueueRequest:
		timeoutMs, dryRun = m.TimeoutMs, m.ValidateOnly
	case *proto.AlterClusterRequest:
		timeoutMs, dryRun = m.TimeoutMs, m.ValidateOnly
	case *proto.DeleteTopicRequest:
		timeoutMs = m.TimeoutMs
	}
	if dryRun {
		return s.forwardAdmin(id, m, timeoutMs, nil)
	}
	return s.forwardAdmin(id, m, timeoutMs, s.changeOf(m))
}

// changeOf returns the log entry of a metadata command, or nil if it has none.
func (s *session) changeOf(m proto.Message) (c *change) {
	switch m := m.(type) {
	case *proto.CreateTopicRequest:
		c = &change{message: "a topic was created", attrs: topicAttrs(m.Name, m.Partitions, m.Configs, nil)}
	case *proto.AlterTopicRequest:
		c = &change{message: "a topic was altered", routine: renewsMirror(m),
			attrs: topicAttrs(s.topicText(m.Name, m.TopicID), m.Partitions, m.Set, m.Unset)}
	case *proto.AlterQueueRequest:
		c = &change{message: "a queue group's settings were changed",
			attrs: appendSettings([]any{"group", m.Group}, m.Set, m.Unset)}
	case *proto.AlterClusterRequest:
		c = &change{message: "the cluster was altered", attrs: []any{"action", m.Action.String(),
			"node", m.NodeID, "topic", m.Topic, "partition", m.Partition,
			"replicas", m.Replicas[:min(len(m.Replicas), core.ReplicasMax)], "factor", m.Factor,
			"feature_level", m.Level}}
		if m.Action == proto.ClusterActionPreferRacks {
			c.attrs = append(c.attrs, "racks", m.LeaderRacks[:min(len(m.LeaderRacks), core.RackListBytesMax)])
		}
	case *proto.DeleteTopicRequest:
		c = &change{message: "a topic was deleted", attrs: []any{"topic", s.topicText(m.Name, m.TopicID)}}
	}
	return c
}

// deleteRecords passes DELETE_RECORDS to the owner of the partition.
func (s *session) deleteRecords(id uint64, m *proto.DeleteRecordsRequest) *proto.Error {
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
		Partition:   partition.ID,
		LeaderEpoch: core.LeaderEpoch(m.LeaderEpoch),
		Offset:      core.Offset(m.BeforeOffset),
		Wait:        s.timeout(m.TimeoutMs),
	}
	return s.forward(id, &request, &change{message: "records were deleted", routine: topic.Config.Mirror,
		attrs: []any{"topic", topic.Name, "partition", m.Partition, "before_offset", m.BeforeOffset}})
}

// renewsMirror reports whether a request only stores when a mirror was last caught up.
func renewsMirror(m *proto.AlterTopicRequest) bool {
	return m.Partitions == 0 && len(m.Unset) == 0 && len(m.Set) == 1 && m.Set[0].Key == proto.TopicConfigMirrorCaughtUp
}
