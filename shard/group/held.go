package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A consumer can't join a group that a mirror topic holds. The group then has no members, so the mirror can copy
// its offsets. If a member has joined earlier, resolveTopics leaves out the topic until the mirror removes that
// member. Queue groups are held by their partitions instead, because applications join them to create a queue.

// checkHeld returns an error if a subscription includes a topic that holds a consumer group.
func (c *Coordinator) checkHeld(group string, topics []string, pattern string, catalog Catalog) (err *proto.Error) {
	for _, name := range topics {
		if t := catalog.TopicByName(name); t != nil && t.Config.HoldsGroup(group) {
			return port.HeldGroup(group, t)
		}
	}
	if e := c.ByName[group]; pattern == "" || e != nil && len(e.Members) > 0 { // only the first member costs a scan
		return nil
	}
	catalog.TopicsAfter("", func(t *core.Topic) bool {
		if t.Config.HoldsGroup(group) && matches(pattern, t.Name) {
			err = port.HeldGroup(group, t)
		}
		return err == nil
	})
	return err
}

func matches(pattern, topic string) bool {
	compiled, err := compile(pattern)
	return err == nil && compiled.MatchString(topic)
}

// checkHeldClassic is like checkHeld for a classic join request, whose protocols all have the same topics.
func (c *Coordinator) checkHeldClassic(b *kmsg.JoinGroupRequest, catalog Catalog) *proto.Error {
	if b.ProtocolType != consumerProtocolType {
		return nil
	}
	names, _ := cutTopics(b.Protocols[0].Metadata)
	for _, name := range names {
		if t := catalog.TopicByName(string(name)); t != nil && t.Config.HoldsGroup(b.Group) {
			return port.HeldGroup(b.Group, t)
		}
	}
	return nil
}
