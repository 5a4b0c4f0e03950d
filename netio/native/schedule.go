package native

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/netio"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// schedule forwards a command about a topic's scheduled messages to the partition that stores them,
// which belongs to a separate schedule topic.
func (s *session) schedule(id uint64, m proto.Message) *proto.Error {
	var (
		topicID   core.TopicID
		timeoutMs uint32
		done      *change
	)
	also := s.scope().permission
	switch m := m.(type) {
	case *proto.CancelScheduledRequest:
		if topicID, timeoutMs = m.TopicID, m.TimeoutMs; m.All {
			also = proto.RightManage // like a trim, it deletes the messages of every producer
		}
	case *proto.DescribeScheduledRequest:
		if topicID = m.TopicID; m.MessagesMax > 0 {
			also = proto.RightConsume
		}
	case *proto.ExportScheduledRequest:
		topicID = m.TopicID
	case *proto.ImportScheduledRequest:
		if m.Page != nil || len(m.Schedules) > 0 {
			also = proto.RightProduce
		}
		if topicID = m.TopicID; topicID == (core.TopicID{}) {
			return s.respond(id, &proto.ImportScheduledResponse{})
		}
	case *proto.AlterScheduleRequest:
		if topicID, timeoutMs = m.TopicID, m.TimeoutMs; !m.Remove {
			also = proto.RightProduce
		}
	}
	topic, partition, e := s.scope().Partition(topicID, 0)
	if e == nil {
		e = s.conn.AllowTopic(topic, also)
	}
	if e != nil {
		return e
	}
	target, ok := proto.ScheduledFor(topic.Name)
	if !ok {
		return proto.CodeInvalidRequest.Errorf("%v needs the ID of topic %s, not the ID of %s",
			m.Command(), proto.ScheduleTopic(target), target)
	}
	if m, ok := m.(*proto.AlterScheduleRequest); ok {
		m.Schedule.Creator = s.conn.Creator()
		done = &change{message: "a recurring schedule was changed",
			attrs: []any{"topic", target, "schedule", core.Quote(m.Schedule.Name), "removed", m.Remove}}
	}
	return s.forward(id, &mail.Request{Kind: mail.RequestSchedule, Partition: partition.ID, LeaderEpoch: -1,
		Wait: s.timeout(timeoutMs), Body: m}, done)
}

// checkScheduleTopic returns why this connection cannot create target's schedule topic, or nil.
func (s *session) checkScheduleTopic(target string) *proto.Error {
	view := s.reactor.View()
	switch over := len(proto.ScheduleTopic(target)) - core.TopicNameBytesMax; {
	case view.TopicByName(target) == nil || core.TopicReserved(target):
		return s.reactor.UnlessStale(netio.UnknownTopicName(target))
	case over > 0:
		return proto.CodeInvalidName.Errorf("the topic name has %d characters, but a topic with scheduled messages can have at most %d",
			len(target), len(target)-over)
	case !s.conn.May(proto.ResourceTopic, target, proto.RightProduce):
		return proto.CodeNotAllowed.Errorf("%s does not have the produce permission on topic %s",
			s.conn.Principal.Name, core.Quote(target))
	}
	return nil
}
