package group

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/progress"
)

// subscribesTo reports whether a member subscribes to a topic, and whether that is known.
func (g *Group) subscribesTo(topic string) (subscribes, known bool) {
	if g.classic != nil {
		names, known := g.subscribed()
		return names[topic], known
	}
	t := &Topic{Name: topic, listed: findName(&g.names, topic, 0)}
	return slices.ContainsFunc(g.subscriptions, func(s *subscription) bool { return s.includes(t) }), true
}

// FindSubscriber handles mail.MessageFindSubscriber.
func (c *Coordinator) FindSubscriber(r *mail.Message) {
	response := mail.Message{Records: mail.SubscriberUnknown}
	if e := c.ByName[r.Group]; e != nil && e.Kind == Stream && len(e.Members) > 0 {
		if subscribes, known := e.subscribesTo(string(r.Body)); subscribes {
			response.Records = mail.SubscriberFound
		} else if known {
			response.Records = mail.SubscriberNone
		}
	}
	c.shard().RespondToRPC(r.From, r.RequestID, response)
}

// deleteOffsets deletes a group's state in one topic, in the same way as for a Kafka client.
func (c *Coordinator) deleteOffsets(r *mail.Request, b *proto.DeleteOffsetsRequest, view core.View) *proto.Error {
	e, err := c.existing(b.Group)
	if err != nil {
		return err
	}
	topic := view.TopicByID(b.TopicID)
	if topic == nil || core.TopicReserved(topic.Name) {
		return proto.CodeUnknownTopic.Errorf("there is no topic with the ID %v that a group can read", core.TopicID(b.TopicID))
	}
	if subscribes, known := e.subscribesTo(topic.Name); subscribes {
		return proto.CodeGroupNotEmpty.Errorf("group %s has consumers that subscribe to topic %s: stop them, or remove the topic from their subscriptions",
			core.Quote(b.Group), core.Quote(topic.Name))
	} else if !known {
		return notEmpty(e)
	}
	body := &mail.GroupOffsets{Op: mail.OffsetsDelete}
	for i := range topic.Partitions {
		body.Offsets = append(body.Offsets, mail.GroupOffset{Topic: topic, Number: core.PartitionNumber(i), Offset: -1, LastEpoch: -1})
	}
	l := &topicLeave{epoch: e.commitEpoch()}
	l.offsetsCall = e.newCall(l, r, body)
	c.onceStored(r, e, l.advance)
	return nil
}

// topicLeave is the offsetsProcedure that deletes a group's state in all partitions of a topic.
type topicLeave struct {
	offsetsCall
	epoch int64
}

func (l *topicLeave) visit(o *mail.GroupOffset) {
	change := progress.OffsetChange{Kind: progress.OffsetReset, Offset: -1}
	if l.state.Kind == Queue {
		change.Kind = progress.QueueReset
	}
	if !l.shard.offline(partitionOf(o)) {
		l.write(o, l.epoch, change)
	} else if !l.state.neverUsed(o.Topic) {
		o.Code = proto.CodePartitionUnavailable
	}
}

// substitute returns false, because only commits can be deferred.
func (l *topicLeave) substitute(*mail.GroupOffset) bool { return false }

func (l *topicLeave) end() { l.onceIndexed(l.confirm) }

// confirm responds to the DELETE_OFFSETS.
func (l *topicLeave) confirm() {
	var offline []core.PartitionNumber
	for _, o := range l.body.Offsets {
		switch {
		case o.Code == proto.CodeNone:
		case l.shard.offline(partitionOf(&o)):
			offline = append(offline, o.Number)
		default:
			l.shard.Reject(&l.request, o.Code.Errorf(
				"the offset of group %s in partition %d was not deleted: try again when the group has no consumers, open transactions or jobs being dead-lettered there",
				core.Quote(l.state.Name), o.Number))
			return
		}
	}
	if len(offline) > 0 {
		l.shard.Reject(&l.request, proto.CodePartitionUnavailable.Errorf(
			"group %s has left %d of the topic's %d partitions, but partition %d is offline: try again when all partitions are back",
			core.Quote(l.state.Name), len(l.body.Offsets)-len(offline), len(l.body.Offsets), offline[0]))
		return
	}
	l.shard.Reply(&l.request, &proto.DeleteOffsetsResponse{Partitions: uint32(len(l.body.Offsets))})
}
