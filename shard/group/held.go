package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// A consumer can't join a group that a mirror topic holds. The group then has no members, so the mirror can copy
// its offsets. If a member has joined earlier, resolveTopics leaves out the topic until the mirror removes that
// member. Queue groups are held by their partitions instead, because applications join them to create a queue.

// rejectHeld returns the error for a consumer that must wait for a topic's promotion. It creates the group if there is
// none, because a forced promotion can start only the groups that it can list before the topic becomes writable.
// The group's kind stays open, because the source may have a queue group with this name.
func (c *Coordinator) rejectHeld(group string, t *core.Topic, command *mail.GroupCommand) *proto.Error {
	held := port.HeldGroup(group, t)
	if c.ByName[group] == nil {
		if e, err := c.getOrCreate(group, Stream); err == nil {
			e.kindGuessed = true
			c.Changed(e)
		} else if err == errQuotaUnchecked {
			command.OverQuota = held // the consumer must keep waiting, because a mirror can still create its group
			return err
		}
	}
	return held
}

// checkHeld returns an error if a subscription includes a topic that holds a consumer group.
func (c *Coordinator) checkHeld(group string, topics []string, pattern string, command *mail.GroupCommand) (err *proto.Error) {
	for _, name := range topics {
		if t := command.View.TopicByName(name); t != nil && t.Config.HoldsGroup(group) {
			return c.rejectHeld(group, t, command)
		}
	}
	if e := c.ByName[group]; pattern == "" || e != nil && len(e.Members) > 0 { // only the first member costs a scan
		return nil
	}
	command.View.TopicsAfter("", func(t *core.Topic) bool {
		if t.Config.HoldsGroup(group) && matches(pattern, t.Name) {
			err = c.rejectHeld(group, t, command)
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
func (c *Coordinator) checkHeldClassic(b *kmsg.JoinGroupRequest, command *mail.GroupCommand) *proto.Error {
	if b.ProtocolType != consumerProtocolType {
		return nil
	}
	names, _ := cutTopics(b.Protocols[0].Metadata)
	for _, name := range names {
		if t := command.View.TopicByName(string(name)); t != nil && t.Config.HoldsGroup(b.Group) {
			return c.rejectHeld(b.Group, t, command)
		}
	}
	return nil
}
