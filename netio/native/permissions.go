package native

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// proto/schema/access.yaml lists each command's permissions. Cluster permissions are checked from
// the frame header. A handler accesses its topics and group through a scope.

// allowCommand makes the permission checks that depend only on the command.
func (s *session) allowCommand(command proto.Command) *proto.Error {
	switch need := command.Need(); {
	case need.Open:
		return nil
	case !s.conn.LoggedIn():
		return netio.ErrLoginRequired
	case s.conn.HasStalePolicy() && !slices.Contains(outageCommands, command):
		return mail.ErrLeftBehind
	case !need.Listed:
		return proto.CodeNotAllowed.Errorf("no permission grants access to %v", command)
	case need.Cluster != proto.RightNone:
		return s.conn.Allow(proto.ResourceCluster, "", need.Cluster)
	}
	return nil
}

// needOf is like Command.Need, but narrows manage to the ACL operation that the command performs.
func needOf(command proto.Command) proto.Need {
	need := command.Need()
	switch command {
	case proto.CommandCreateTopic:
		need.Topic = access.Create
	case proto.CommandDeleteTopic:
		need.Topic = access.Delete
	case proto.CommandDeleteRecords:
		need.Topic = access.DeleteRecords
	case proto.CommandDeleteGroup:
		need.Group = access.Delete
	case proto.CommandDeleteOffsets:
		need.Group, need.Topic = access.Delete, access.ResetOffsets
	case proto.CommandAlterQueue:
		need.Group = access.AlterConfigs
	}
	return need
}

// scope is one request's view of the reactor. It finds only the topics on which the connection has
// the permission that the request needs.
type scope struct {
	*reactor
	conn       *netio.Conn
	permission proto.Right
}

// scope returns the scope of the current request.
func (s *session) scope() scope {
	return scope{s.reactor, s.conn, needOf(s.in.header.Command).Topic}
}

// groupScope authorizes a command on a group, and returns the scope for its topics.
func (s *session) groupScope(command proto.Command, group string) (scope, *proto.Error) {
	need := needOf(command)
	if need.Managers && s.conn.May(proto.ResourceGroup, group, proto.RightManage) {
		need.Group, need.Topic = proto.RightManage, access.ResetOffsets
	}
	return scope{s.reactor, s.conn, need.Topic}, s.conn.Allow(proto.ResourceGroup, group,
		need.Group)
}

// Partition finds a partition that this node leads.
func (s scope) Partition(id [16]byte, number uint32) (*core.Topic, *core.TopicPartition,
	*proto.Error) {
	return s.conn.AllowPartition(id, number, s.permission, false)
}

// PartitionToRead is like Partition, but also finds a partition that a follower may serve.
func (s scope) PartitionToRead(id [16]byte, number uint32, epoch core.LeaderEpoch) (*core.Topic,
	*core.TopicPartition,
	*proto.Error) {
	return s.conn.AllowPartition(id, number, s.permission, epoch == proto.LeaderEpochAnyReplica)
}

// Topic finds a topic by name or ID.
func (s scope) Topic(name string, id [16]byte) (*core.Topic, *proto.Error) {
	if e := s.allow(name, id); e != nil {
		return nil, e
	}
	return s.reactor.Topic(name, id)
}

// allow authorizes a topic that need not exist. A request with both name and ID is rejected later.
func (s scope) allow(name string, id core.TopicID) *proto.Error {
	if name != "" || id == (core.TopicID{}) || s.conn.Unrestricted() && s.View().TopicByID(id) == nil {
		return s.conn.Allow(proto.ResourceTopic, name, s.permission)
	}
	_, e := s.conn.AllowTopicID(id, s.permission)
	return e
}

// hides reports whether a topic must be omitted from a response.
func (s scope) hides(id core.TopicID) bool {
	name := "" // a deleted topic needs the permission on all topics
	if t := s.View().TopicByID(id); t != nil {
		name = t.Name
	}
	return !s.conn.May(proto.ResourceTopic, name, s.permission)
}

// allowChange authorizes CREATE_TOPIC, ALTER_TOPIC, DELETE_TOPIC and ALTER_QUEUE.
func (s *session) allowChange(m proto.Message) (e *proto.Error) {
	topics := scope{s.reactor, s.conn, needOf(m.Command()).Topic}
	switch m := m.(type) {
	case *proto.CreateTopicRequest:
		if e = topics.allow(m.Name, core.TopicID{}); e == nil {
			e = s.conn.AllowSettings(m.Name, m.Configs)
		}
	case *proto.AlterTopicRequest:
		e = s.allowAlterTopic(m)
	case *proto.AlterQueueRequest:
		if _, e = s.groupScope(m.Command(), m.Group); e == nil {
			e = s.conn.AllowQueueSettings(m)
		}
	case *proto.DeleteTopicRequest:
		e = topics.allow(m.Name, m.TopicID)
	}
	return e
}

func (s *session) allowAlterTopic(m *proto.AlterTopicRequest) *proto.Error {
	if m.Partitions != 0 {
		e := scope{s.reactor, s.conn, access.Alter}.allow(m.Name, m.TopicID)
		if e != nil || len(m.Set)+len(m.Unset) == 0 {
			return e
		}
	}
	if e := (scope{s.reactor, s.conn, access.AlterConfigs}).allow(m.Name, m.TopicID); e != nil {
		return e
	}
	name := m.Name
	if t := s.reactor.View().TopicByID(m.TopicID); t != nil {
		name = t.Name
	}
	return s.conn.AllowSettings(name, m.Set, m.Unset...)
}

// allowGroupCommand authorizes a command for a group's coordinator.
func (s *session) allowGroupCommand(m proto.Message, group string) *proto.Error {
	topics, e := s.groupScope(m.Command(), group)
	if m, ok := m.(*proto.DeleteOffsetsRequest); ok && e == nil {
		return topics.allow("", m.TopicID)
	}
	join, ok := m.(*proto.JoinGroupRequest)
	if e != nil || !ok {
		return e
	}
	for _, name := range join.Topics {
		if e := topics.allow(name, core.TopicID{}); e != nil {
			return e
		}
	}
	if join.Pattern != "" {
		return s.conn.AllowPattern(join.Pattern, topics.permission)
	}
	return nil
}

// hideTopics removes topics that the connection may not see from a group's description.
func (s *session) hideTopics(m *proto.DescribeGroupResponse) {
	hidden := func(t proto.AssignedTopic) bool {
		return !s.conn.May(proto.ResourceTopic, t.Name, proto.RightSee)
	}
	for i := range m.Members {
		member := &m.Members[i]
		member.Assignment.Topics = slices.DeleteFunc(member.Assignment.Topics, hidden)
		member.Leaving = slices.DeleteFunc(member.Leaving, hidden)
	}
}
