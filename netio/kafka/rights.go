package kafka

import (
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A request needs the rights of the native command that does the same (docs/protocol/rights.md).
// Shards check nothing, so every topic and group that a request names passes through this file.

// judged is a topic that a request names and may use, or why there is none.
type judged struct {
	*core.Topic
	err *proto.Error
}

// topic finds a topic by its name. A denial does not tell whether it exists.
func (s *session) topic(name string, right proto.Right) judged {
	return s.judge(name, s.reactor.View().TopicByName(name), right)
}

// judge does so for a topic that has been looked up; nil is none.
func (s *session) judge(name string, topic *core.Topic, right proto.Right) judged {
	if topic == nil {
		if e := s.conn.Allow(proto.ResourceTopic, name, right); e != nil {
			return judged{err: e}
		}
		return judged{err: errUnknownTopic}
	}
	if e := s.conn.AllowTopic(topic, right); e != nil {
		return judged{err: e}
	}
	return judged{Topic: topic}
}

// topicByID finds a topic by its id. One that the client may not see does not exist.
func (s *session) topicByID(id core.TopicID, right proto.Right) judged {
	topic, e := s.conn.AllowTopicID(id, right)
	if e != nil && e.Code == proto.CodeUnknownTopic {
		e = errUnknownTopicID
	}
	return judged{topic, e}
}

func (s *session) sees(topic string) bool {
	return s.conn.May(proto.ResourceTopic, topic, proto.RightSee)
}

// Kafka has a code for each kind of thing on which a right is lacking.
var (
	errGroupNotAllowed = &proto.Error{Code: proto.CodeNotAllowed,
		Text: "permission denied on the group; the broker's audit log names the missing permission"}
	errClusterNotAllowed = &proto.Error{Code: proto.CodeNotAllowed,
		Text: "permission denied on the cluster; the broker's audit log names the missing permission"}
)

func (s *session) allowGroup(group string, right proto.Right) *proto.Error {
	if s.conn.Allow(proto.ResourceGroup, group, right) != nil {
		return errGroupNotAllowed
	}
	return nil
}

func (s *session) allowOperator() *proto.Error {
	if s.conn.Allow(proto.ResourceCluster, "", proto.RightOperate) != nil {
		return errClusterNotAllowed
	}
	return nil
}

// memberRights are those for what both members and managers of a group may do.
func (s *session) memberRights(group string) (onGroup, onTopics proto.Right) {
	if s.conn.May(proto.ResourceGroup, group, proto.RightManage) {
		return proto.RightManage, proto.RightSee
	}
	return proto.RightJoin, proto.RightConsume
}

// allowCommand judges a request for a coordinator. What a classic member subscribes to is opaque,
// and judged when it fetches.
func (s *session) allowCommand(command *mail.KafkaCommand) *proto.Error {
	right := proto.RightManage
	var topics []string
	var pattern string
	switch m := command.Request.(type) {
	case *kmsg.JoinGroupRequest, *kmsg.SyncGroupRequest, *kmsg.HeartbeatRequest:
		right = proto.RightJoin
	case *kmsg.ConsumerGroupHeartbeatRequest:
		right, topics, pattern = proto.RightJoin, m.SubscribedTopicNames,
			textOf(m.SubscribedTopicRegex)
	case *kmsg.ShareGroupHeartbeatRequest:
		right, topics = proto.RightJoin, m.SubscribedTopicNames
	case *kmsg.LeaveGroupRequest:
		right, _ = s.memberRights(command.Group)
	case *kmsg.DescribeGroupsRequest, *kmsg.ConsumerGroupDescribeRequest,
		*kmsg.ShareGroupDescribeRequest:
		right = proto.RightSee
	case *mail.GroupOffsets:
		switch m.Op {
		case mail.OffsetsFetch, mail.OffsetsFetchAll:
			right = proto.RightSee
		case mail.OffsetsCommit:
			right, _ = s.memberRights(command.Group)
		}
	}
	e := s.allowGroup(command.Group, right)
	for i := 0; e == nil && i < len(topics); i++ {
		e = s.conn.Allow(proto.ResourceTopic, topics[i], proto.RightConsume)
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

// hideInClassic leaves of members' opaque bytes only the topics that the client may see.
func (s *session) hideInClassic(g *kmsg.DescribeGroupsResponseGroup) {
	if s.sees("") { // all topics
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
		m.ProtocolMetadata = (&kmsg.ConsumerMemberMetadata{Topics: seen(s, wants.Topics,
			itself)}).AppendTo(nil)
		has.UserData, has.Topics = nil, seen(s, has.Topics,
			func(t kmsg.ConsumerMemberAssignmentTopic) string { return t.Topic })
		m.MemberAssignment = has.AppendTo(nil)
	}
}

func (s *session) hideInConsumer(g *kmsg.ConsumerGroupDescribeResponseGroup) {
	name := func(t kmsg.AssignmentTopicPartition) string { return t.Topic }
	for i := range g.Members {
		m := &g.Members[i]
		m.SubscribedTopics = seen(s, m.SubscribedTopics, itself)
		m.Assignment.TopicPartitions = seen(s, m.Assignment.TopicPartitions, name)
		m.TargetAssignment.TopicPartitions = seen(s, m.TargetAssignment.TopicPartitions, name)
		if !s.sees("") {
			m.SubscribedTopicRegex = new(string)
		}
	}
}

// seen copies the items whose topics the client may see.
func seen[T any](s *session, items []T, topic func(T) string) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !s.sees(topic(item)) })
}

// logChange tells log and audit log who has changed something for everybody. The first two fields
// say what.
func (s *session) logChange(message string, fields ...any) {
	detail := message
	for pair := range slices.Chunk(fields[2:], 2) {
		detail += fmt.Sprintf(", %v %v", pair[0], pair[1])
	}
	s.conn.Audit(core.AuditChange, core.AuditOK, fmt.Sprintf("%v:%v", fields[0], fields[1]), detail)
	s.reactor.log.Info(message, append(fields, "protocol", "kafka", "remote", s.conn.Remote())...)
}

// partition finds a partition that this node leads.
func (s *session) partition(topic judged, number int32) (*core.TopicPartition, *proto.Error) {
	switch {
	case s.reactor.Phase() != netio.Serving:
		return nil, errShuttingDown
	case topic.err != nil:
		return nil, topic.err
	case number < 0 || int(number) >= len(topic.Partitions):
		return nil, errUnknownPartition
	}
	p := &topic.Partitions[number]
	return p, s.reactor.Leads(p)
}
