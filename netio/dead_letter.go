package netio

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A dead-lettered message names its original topic in the mq-topic header. A replay writes the
// message to that topic, with the permissions of the user who runs the replay. Several topics can
// share a dead-letter topic, so a forged header could get a message into someone else's topic. A
// client that produces to a dead-letter topic must therefore have access to the topic that it names
// in the header. That includes a former dead-letter topic, whose route can be restored. See ADR 21.

// deadLetterBytesMax limits a compressed batch that the reactor decompresses for this check.
const deadLetterBytesMax = 4 << 20

// deadLetterCheck caches whether the topic that a connection last produced to is a dead-letter
// topic, so that most batches cost only the comparisons in update.
type deadLetterCheck struct {
	epoch uint64 // authState.changes when topic was looked up
	topic *core.Topic
	// target is the name of the dead-letter topic that the batches go to, or "".
	target string
}

// deadLetterView is the part of the metadata that the check needs beyond core.View.
type deadLetterView interface{ HoldsDeadLetters(name string) bool }

func (d *deadLetterCheck) update(c *Conn, topic *core.Topic) {
	r := c.reactor
	if c.login.authorization == nil || d.topic == topic && d.epoch == r.auth.changes {
		return
	}
	*d = deadLetterCheck{epoch: r.auth.changes, topic: topic}
	name, _ := proto.ScheduledFor(topic.Name)
	if v, ok := r.auth.view.(deadLetterView); ok && v.HoldsDeadLetters(name) {
		d.target = name
	}
}

// allowDeadLetters checks the mq-topic headers in a batch that is produced to a dead-letter topic.
// The batch must already be validated.
func (c *Conn) allowDeadLetters(target string, b proto.Batch) *proto.Error {
	if c.mayDeadLetter("") { // all topics
		return nil
	}
	records := b.Records()
	if b.Codec() != proto.CodecNone {
		var err error
		if records, err = proto.Decompress(nil, b.Codec(), records, deadLetterBytesMax); err != nil {
			return proto.AsError(err).Code.Errorf(
				"a compressed batch for the dead-letter topic %s must decompress to at most %d bytes: %v",
				core.Quote(target), deadLetterBytesMax, err)
		}
	}
	groupsChecked := false
	for name, value := range proto.AllHeaders(records) {
		if string(name) != proto.HeaderTopic {
			continue
		}
		source := string(value)
		if c.mayDeadLetter(source) {
			continue
		}
		// A group can dead-letter the jobs of any topic, so a replay may trust any name.
		if !groupsChecked && usedByGroup(c.reactor.view, target) || usedByTopic(c.reactor.view, target, source) {
			source = source[:min(len(source), core.TopicNameBytesMax)]
			return c.denial("topic:"+source, proto.RightProduce, "topic "+core.Quote(source)+
				": your dead-letter message names that topic as its source (in the "+proto.HeaderTopic+" header)")
		}
		groupsChecked = true
	}
	return nil
}

// usedByTopic reports whether target is the dead-letter topic of the topic source, or has been.
func usedByTopic(view core.View, target, source string) bool {
	if t := view.TopicByName(source); t != nil && t.Config.Queue.DeadLetterTopic == target {
		return true
	}
	t := view.TopicByName(target)
	return t != nil && t.Config.FormerSources.Covers(source)
}

// usedByGroup reports whether target is some queue group's own dead-letter topic.
func usedByGroup(view core.View, target string) bool {
	for g := range view.QueueGroups {
		if g.Config.Retry.OwnDeadLetterTopic() == target {
			return true
		}
	}
	return false
}

// mayDeadLetter reports whether the connection may dead-letter a topic's messages. The consume
// permission is enough, because client libraries dead-letter messages that they fail to process.
// It is not enough if an ACL denies writing, because a replay would write the message to the topic.
func (c *Conn) mayDeadLetter(topic string) bool {
	permissions := c.Permissions().On(proto.ResourceTopic, topic)
	return permissions.Has(proto.RightProduce) ||
		permissions.Has(proto.RightConsume) && !c.Permissions().Denies(proto.ResourceTopic, topic, proto.RightProduce)
}
