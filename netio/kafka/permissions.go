package kafka

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A request needs the same permissions as the equivalent native command (docs/protocol/rights.md).
// Shards check nothing, so every topic and group in a request is authorized in this file.

// authorizedTopic is a requested topic that passed authorization, or the error.
type authorizedTopic struct {
	*core.Topic
	err *proto.Error
}

// topic finds and authorizes a topic by name. A denial does not reveal whether it exists.
func (s *session) topic(name string, permission proto.Right) authorizedTopic {
	return s.authorize(name, s.reactor.View().TopicByName(name), permission)
}

// authorize authorizes a topic that was already looked up. topic is nil if it does not exist.
func (s *session) authorize(name string, topic *core.Topic, permission proto.Right) authorizedTopic {
	if topic == nil {
		return authorizedTopic{err: cmp.Or(s.conn.Allow(proto.ResourceTopic, name, permission), errUnknownTopic)}
	}
	if e := s.conn.AllowTopic(topic, permission); e != nil {
		return authorizedTopic{err: e}
	}
	return authorizedTopic{Topic: topic}
}

// topicByID finds and authorizes a topic by ID. A topic that the client may not see is unknown, unless
// the client was reading it when it lost its permission.
func (s *session) topicByID(id core.TopicID, permission proto.Right) authorizedTopic {
	topic, e := s.conn.AllowTopicID(id, permission)
	if e != nil && e.Code == proto.CodeUnknownTopic {
		e = errUnknownTopicID
		if s.conn.LostTopic(id) {
			e = errTopicRevoked
		}
	}
	return authorizedTopic{topic, e}
}

func (s *session) canSee(topic string) bool {
	return s.conn.May(proto.ResourceTopic, topic, proto.RightSee)
}

// Kafka has a separate authorization error for each resource type.
var (
	errTopicRevoked = &proto.Error{Code: proto.CodeNotAllowed,
		Text: "the permission to read the topic was revoked"}
	errGroupNotAllowed = &proto.Error{Code: proto.CodeNotAllowed,
		Text: "permission denied on the group; the broker's audit log names the missing permission"}
	errClusterNotAllowed = &proto.Error{Code: proto.CodeNotAllowed,
		Text: "permission denied on the cluster; the broker's audit log names the missing permission"}
)

func (s *session) allowGroup(group string, permission proto.Right) *proto.Error {
	if s.conn.Allow(proto.ResourceGroup, group, permission) != nil {
		return errGroupNotAllowed
	}
	return nil
}

func (s *session) allowCluster(permission proto.Right) *proto.Error {
	if s.conn.Allow(proto.ResourceCluster, "", permission) != nil {
		return errClusterNotAllowed
	}
	return nil
}

// memberPermissions returns the permissions that the client needs on a group and on the group's
// topics. It is for operations that both group members and administrators may perform. A client
// with the manage permission on the group is checked as an administrator, and any other as a member.
func (s *session) memberPermissions(group string) (onGroup, onTopics proto.Right) {
	if s.conn.May(proto.ResourceGroup, group, proto.RightManage) {
		return proto.RightManage, access.ResetOffsets
	}
	return proto.RightJoin, proto.RightConsume
}

// allowCommand authorizes a coordinator request. A classic member's subscription is opaque, so its
// topics are authorized when it fetches.
func (s *session) allowCommand(command *mail.KafkaCommand) *proto.Error {
	permission := access.Delete
	var topics []string
	var pattern string
	switch m := command.Request.(type) {
	case *kmsg.JoinGroupRequest, *kmsg.SyncGroupRequest, *kmsg.HeartbeatRequest:
		permission = proto.RightJoin
	case *kmsg.ConsumerGroupHeartbeatRequest:
		permission, topics, pattern = proto.RightJoin, m.SubscribedTopicNames,
			textOf(m.SubscribedTopicRegex)
	case *kmsg.ShareGroupHeartbeatRequest:
		permission, topics = proto.RightJoin, m.SubscribedTopicNames
	case *kmsg.LeaveGroupRequest:
		permission, _ = s.memberPermissions(command.Group)
	case *kmsg.DescribeGroupsRequest, *kmsg.ConsumerGroupDescribeRequest,
		*kmsg.ShareGroupDescribeRequest:
		permission = proto.RightSee
	case *mail.GroupOffsets:
		switch m.Op {
		case mail.OffsetsFetch, mail.OffsetsFetchAll:
			permission = proto.RightSee
		case mail.OffsetsSeekQueue:
			permission = access.ResetOffsets
		case mail.OffsetsCommit:
			permission, _ = s.memberPermissions(command.Group)
		}
	}
	e := s.allowGroup(command.Group, permission)
	for i := 0; e == nil && i < len(topics); i++ {
		e = s.conn.Allow(proto.ResourceTopic, topics[i], access.Subscribe)
	}
	if e == nil && len(pattern) > core.KafkaPatternBytesMax {
		e = proto.CodeInvalidRequest.Errorf("the pattern is %d bytes; the limit is %d",
			len(pattern),
			core.KafkaPatternBytesMax)
	}
	if e == nil && pattern != "" {
		e = s.conn.AllowPattern(pattern, proto.RightConsume)
	}
	return e
}

// filterClassicGroup reduces the members' opaque metadata to the topics that the client may see.
func (s *session) filterClassicGroup(g *kmsg.DescribeGroupsResponseGroup) {
	if s.canSee("") { // all topics
		return
	}
	for i := range g.Members {
		m := &g.Members[i]
		var wants kmsg.ConsumerMemberMetadata
		var has kmsg.ConsumerMemberAssignment
		if g.ProtocolType != "consumer" || wants.ReadFrom(m.ProtocolMetadata) != nil ||
			has.ReadFrom(m.MemberAssignment) != nil {
			m.ProtocolMetadata, m.MemberAssignment = nil, nil
			continue
		}
		m.ProtocolMetadata = (&kmsg.ConsumerMemberMetadata{Topics: filterVisible(s, wants.Topics,
			itself)}).AppendTo(nil)
		has.UserData, has.Topics = nil, filterVisible(s, has.Topics,
			func(t kmsg.ConsumerMemberAssignmentTopic) string { return t.Topic })
		m.MemberAssignment = has.AppendTo(nil)
	}
}

func (s *session) filterConsumerGroup(g *kmsg.ConsumerGroupDescribeResponseGroup) {
	name := func(t kmsg.AssignmentTopicPartition) string { return t.Topic }
	for i := range g.Members {
		m := &g.Members[i]
		m.SubscribedTopics = filterVisible(s, m.SubscribedTopics, itself)
		m.Assignment.TopicPartitions = filterVisible(s, m.Assignment.TopicPartitions, name)
		m.TargetAssignment.TopicPartitions = filterVisible(s, m.TargetAssignment.TopicPartitions, name)
		if !s.canSee("") {
			m.SubscribedTopicRegex = new(string)
		}
	}
}

// filterVisible copies the items whose topics the client may see.
func filterVisible[T any](s *session, items []T, topic func(T) string) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !s.canSee(topic(item)) })
}

// logChange records a change and its author in the log and the audit log. The first two fields
// identify the changed object.
func (s *session) logChange(message string, fields ...any) {
	detail := message
	for pair := range slices.Chunk(fields[2:], 2) {
		detail += fmt.Sprintf(", %v %v", pair[0], pair[1])
	}
	s.conn.Audit(core.AuditChange, core.AuditOK, fmt.Sprintf("%v:%v", fields[0], fields[1]), detail)
	s.reactor.log.Info(message, append(fields, "protocol", "kafka", "remote", s.conn.Remote())...)
}

// partition is like ledPartition, but fails while the node is stopping.
func (s *session) partition(topic authorizedTopic, number int32) (*core.TopicPartition, *proto.Error) {
	if s.reactor.Phase() != netio.Serving {
		return nil, errShuttingDown
	}
	return s.ledPartition(topic, number)
}

// ledPartition finds a partition that this node may lead.
func (s *session) ledPartition(topic authorizedTopic, number int32) (*core.TopicPartition, *proto.Error) {
	switch {
	case topic.err != nil:
		return nil, topic.err
	case number < 0 || int(number) >= len(topic.Partitions):
		return nil, errUnknownPartition
	}
	p := &topic.Partitions[number]
	s.noteRouting(p)
	if len(p.Voters) <= 1 && p.Leader == s.reactor.settings.NodeID {
		s.lookups.unreplicated = true
	}
	return p, s.reactor.CheckMayLead(p)
}
