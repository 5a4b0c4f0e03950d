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
	body, mark := &mail.GroupOffsets{Op: mail.OffsetsDelete}, int32(progress.ResetMark)
	if e.Kind == Queue {
		body.Op, mark = mail.OffsetsDeleteQueue, progress.LastEpochOfQueues
	}
	for i := range topic.Partitions {
		body.Offsets = append(body.Offsets, mail.GroupOffset{Topic: topic, Number: core.PartitionNumber(i), Offset: -1, LastEpoch: mark})
	}
	call := &offsetsCall{shard: c.shard(), request: *r, group: b.Group, body: body, state: e, native: true}
	if call.epoch = e.commitEpoch(); e.Dirty {
		c.Changed(e)
	}
	c.reply(r, e, call, nil)
	return nil
}

// confirmDeletion responds to a DELETE_OFFSETS.
func (c *offsetsCall) confirmDeletion() {
	var offline []core.PartitionNumber
	for _, o := range c.body.Offsets {
		switch {
		case o.Code == proto.CodeNone:
		case c.shard.offline(partitionOf(&o)):
			offline = append(offline, o.Number)
		default:
			c.shard.Reject(&c.request, o.Code.Errorf(
				"the offset of group %s in partition %d was not deleted: try again when the group has no consumers, open transactions or jobs being dead-lettered there",
				core.Quote(c.group), o.Number))
			return
		}
	}
	if len(offline) > 0 {
		c.shard.Reject(&c.request, proto.CodePartitionUnavailable.Errorf(
			"group %s has left %d of the topic's %d partitions, but partition %d is offline: try again when all partitions are back",
			core.Quote(c.group), len(c.body.Offsets)-len(offline), len(c.body.Offsets), offline[0]))
		return
	}
	c.shard.Reply(&c.request, &proto.DeleteOffsetsResponse{Partitions: uint32(len(c.body.Offsets))})
}
