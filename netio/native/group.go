package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// groupCommand sends a group command to the group's coordinator, which owns the partition of
// core.GroupsTopic that the group's name hashes to.
func (s *session) groupCommand(id uint64, m proto.Message) *proto.Error {
	name, creates := groupOf(m)
	if problem := core.GroupNameProblem(name); problem != "" {
		return proto.CodeInvalidName.Errorf("%s", problem)
	}
	if e := s.allowGroupCommand(m, name); e != nil {
		return e
	}
	if join, ok := m.(*proto.JoinGroupRequest); ok {
		if join.ClientName == "" { // shown to operators
			join.ClientName = s.conn.Client.Name
		}
		s.warnIfTopicsMissing(join)
	}
	topic := s.reactor.View().TopicByName(core.GroupsTopic)
	switch {
	case topic != nil:
		return s.sendGroup(id, m, &topic.Partitions[proto.PartitionForKey([]byte(name),
			uint32(len(topic.Partitions)))])
	// A heartbeat implies that the group exists. In a cluster, the groups topic may therefore exist
	// too, and just be missing from this node's outdated metadata. Try to create the topic to find
	// out.
	case creates, m.Command() == proto.CommandHeartbeat && len(s.reactor.View().Brokers()) > 1:
		return s.awaitCreation(id, m, &mail.CreateGroupsTopic{})
	default:
		return proto.CodeUnknownGroup.Errorf("group %s does not exist", core.Quote(name))
	}
}

// groupOf returns a command's group, and whether the command can create it.
func groupOf(m proto.Message) (name string, creates bool) {
	switch m := m.(type) {
	case *proto.JoinGroupRequest:
		return m.Group, true
	case *proto.FenceGroupRequest:
		return m.Group, true
	case *proto.HeartbeatRequest:
		return m.Group, false
	case *proto.LeaveGroupRequest:
		return m.Group, false
	case *proto.DescribeGroupRequest:
		return m.Group, false
	case *proto.DeleteOffsetsRequest:
		return m.Group, false
	case *proto.DeleteGroupRequest:
		return m.Group, false
	}
	core.Assert(false, "a group command must contain the group's name")
	return "", false
}

func (s *session) sendGroup(id uint64, m proto.Message, partition *core.TopicPartition) *proto.Error {
	r := s.reactor
	if e := r.CheckMayLead(partition); e != nil {
		return e
	}
	command := &mail.GroupCommand{Message: m, View: r.View(), Host: s.conn.Remote(), Readable: s.conn.Readable()}
	if m.Command() == proto.CommandListGroups {
		command.Visible = s.conn.Permissions().SeesGroup
	}
	q := mail.Request{Kind: mail.RequestGroup, Partition: partition.ID, LeaderEpoch: -1, Body: command}
	if e := s.forward(id, &q, nil); e != nil {
		return e
	}
	switch m := m.(type) {
	case *proto.LeaveGroupRequest:
		s.leaves++
	case *proto.FenceGroupRequest:
		s.trackChange(id, &change{message: "a group was fenced so that its offsets can be reset",
			attrs: []any{"group", m.Group}})
	case *proto.DeleteOffsetsRequest:
		if topic := command.View.TopicByID(m.TopicID); topic != nil {
			s.trackChange(id, &change{message: "a group's offsets were deleted", attrs: []any{"group", m.Group, "topic", topic.Name}})
		}
	case *proto.DeleteGroupRequest:
		s.trackChange(id, &change{message: "a group was deleted", attrs: []any{"group", m.Group}})
	}
	return nil
}

// listGroups returns a page of groups, going through the partitions of core.GroupsTopic in order. A
// cursor is the partition number in two bytes, followed by the last group's name.
func (s *session) listGroups(id uint64, m *proto.ListGroupsRequest) *proto.Error {
	topic := s.reactor.View().TopicByName(core.GroupsTopic)
	m.Cursor = append([]byte(nil), m.Cursor...) // the frame is about to be reused
	number := 0
	if n := len(m.Cursor); n > 0 {
		if n < 2 || topic == nil {
			return proto.CodeInvalidRequest.Errorf("invalid cursor (%d bytes): use one from a previous response of this broker",
				n)
		}
		number = int(m.Cursor[0])<<8 | int(m.Cursor[1])
		m.Cursor = m.Cursor[2:]
	}
	for topic != nil && number < len(topic.Partitions) &&
		s.reactor.CheckLeader(&topic.Partitions[number]) != nil {
		number++
		m.Cursor = nil
	}
	if topic == nil || number >= len(topic.Partitions) {
		return s.respond(id, &proto.ListGroupsResponse{Coverage: &proto.Coverage{}})
	}
	if s.listing == nil {
		s.listing = make(map[uint64]groupPage)
	}
	s.listing[id] = groupPage{topic, number}
	return s.sendGroup(id, m, &topic.Partitions[number])
}

// groupPage is the partition of core.GroupsTopic that a LIST_GROUPS is reading.
type groupPage struct {
	topic  *core.Topic
	number int
}

// convertGroupCursor converts the cursor in a coordinator's page to the client's format, and reports
// whether the page finishes its partition.
func (s *session) convertGroupCursor(id uint64, m *proto.ListGroupsResponse) {
	page := s.listing[id]
	delete(s.listing, id)
	m.Coverage = &proto.Coverage{}
	if len(m.Cursor) > 0 {
		m.Cursor = append([]byte{byte(page.number >> 8), byte(page.number)}, m.Cursor...)
		return
	}
	m.Coverage.Topics = []proto.CoveredTopic{{TopicID: page.topic.ID, Partitions: []uint32{uint32(page.number)}}}
	if next := page.number + 1; next < len(page.topic.Partitions) {
		m.Cursor = []byte{byte(next >> 8), byte(next)}
	}
}
