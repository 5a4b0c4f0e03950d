package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// Error codes specific to Kafka's group protocols. Errors shared with native commands are a
// *proto.Error, which the session translates.
const (
	kafkaNone                 int16 = 0
	kafkaIllegalGeneration    int16 = 22
	kafkaInconsistentProtocol int16 = 23
	kafkaUnknownMember        int16 = 25
	kafkaRebalanceInProgress  int16 = 27
	kafkaMemberIDRequired     int16 = 79
	kafkaGroupMaxSizeReached  int16 = 81
	kafkaFencedInstance       int16 = 82
	kafkaSubscribedToTopic    int16 = 86
	kafkaFencedMemberEpoch    int16 = 110
	kafkaUnreleasedInstance   int16 = 111
	kafkaUnsupportedAssignor  int16 = 112
	kafkaStaleMemberEpoch     int16 = 113
	kafkaInvalidPattern       int16 = 128
)

// receiveKafka handles a Kafka client's request.
func (c *Coordinator) receiveKafka(r *mail.Request, command *mail.GroupCommand) *proto.Error {
	switch b := command.Kafka.Request.(type) {
	case *kmsg.JoinGroupRequest:
		return c.joinClassic(r, b, command)
	case *kmsg.SyncGroupRequest:
		c.syncClassic(r, b, command.Kafka.Truncated)
	case *kmsg.HeartbeatRequest:
		c.heartbeatClassic(r, b)
	case *kmsg.LeaveGroupRequest:
		c.leaveClassic(r, b)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return c.heartbeatConsumer(r, b, Stream, command)
	case *kmsg.ShareGroupHeartbeatRequest:
		return c.heartbeatShare(r, b, command)
	case *mail.GroupOffsets:
		return c.offsets(r, b, command)
	case *kmsg.ListGroupsRequest:
		c.reply(r, nil, filterListing(c.kafkaListings(), b), nil)
	case *kmsg.DescribeGroupsRequest:
		return c.describeClassic(r, command.Kafka.Group)
	case *kmsg.ConsumerGroupDescribeRequest:
		return c.describeConsumer(r, command.Kafka.Group, Stream)
	case *kmsg.ShareGroupDescribeRequest:
		return c.describeConsumer(r, command.Kafka.Group, Queue)
	case *kmsg.DeleteGroupsRequest:
		return c.delete(r, &proto.DeleteGroupRequest{Group: command.Kafka.Group}, command.Readable)
	default:
		core.Assert(false, "a session sends a coordinator only requests about groups")
	}
	return nil
}

// kafkaMember finds the member that a request refers to.
func (g *Group) kafkaMember(id, instance string) (*Member, int16) {
	m := g.Member(id)
	switch static := g.StaticMember(instance); {
	case static != nil && static != m:
		return nil, kafkaFencedInstance
	case m == nil, instance != "" && static == nil:
		return nil, kafkaUnknownMember
	}
	return m, kafkaNone
}

// otherProtocol returns the error for a client whose protocol is incompatible with the group.
func otherProtocol(e *groupState) *proto.Error {
	is := "is a consumer group with broker-side partition assignment"
	switch {
	case e.Kind == Queue:
		is = "is a queue group"
	case e.classic != nil:
		is = "uses Kafka's classic protocol"
	}
	return proto.CodeGroupKindMismatch.Errorf("group %s %s, so this client cannot join it: use another group name",
		core.Quote(e.Name), is)
}

// endClassicProtocol switches an empty group to broker-side assignment. Its offsets are kept.
func (e *groupState) endClassicProtocol() *proto.Error {
	switch {
	case e.classic == nil:
	case len(e.Members) > 0:
		return otherProtocol(e)
	default:
		e.classic, e.Dirty = nil, true
		e.coordinator.Changed(e)
	}
	return nil
}

func validateInstanceID(instance *string) *proto.Error {
	if name := textOf(instance); name != "" && core.GroupNameProblem(name) != "" {
		return proto.CodeInvalidRequest.Errorf("invalid group.instance.id %s: use up to %d bytes of UTF-8 without control characters",
			core.Quote(name), core.GroupNameBytesMax)
	}
	return nil
}

// textOf and nullable convert Kafka's nullable strings: null is empty.
func textOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func nullable(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
