package netio

import (
	"slices"
	"strings"

	"github.com/pulsemq/pulsemq/cluster/access"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// The broker copies failed jobs to a dead-letter topic on its own authority. These checks keep a client from using
// that to write to a topic, or to read jobs, without the permission to do so.

// failureSettings are the topic settings with which healthy jobs can be made to fail.
var failureSettings = []string{proto.TopicConfigQueueExpired, proto.TopicConfigMessageTtlMs,
	proto.TopicConfigQueueMaxDeliveries, proto.TopicConfigQueueAckTimeoutMs}

// settingsChange is a request's change of a topic's or a queue group's own settings.
type settingsChange struct {
	current map[string]string
	set     []proto.TopicConfig
	unset   []string
}

// changes reports whether a setting gets another value. Tools that resend every setting need no more permissions.
func (s settingsChange) changes(key string) bool {
	value, has := s.current[key]
	return has && slices.Contains(s.unset, key) || slices.ContainsFunc(s.set, func(c proto.TopicConfig) bool {
		return c.Key == key && (!has || c.Value != value)
	})
}

// AllowSettings authorizes the settings of a new or existing topic, beyond the permission to create or alter it.
func (c *Conn) AllowSettings(topic string, set []proto.TopicConfig, unset ...string) *proto.Error {
	change, t := settingsChange{set: set, unset: unset}, c.reactor.view.TopicByName(topic)
	if t != nil {
		change.current = t.Overrides
	}
	switch {
	case change.changes(proto.TopicConfigDeadLetterTopic):
		return c.allowRedirect(topic, set)
	case t != nil && slices.ContainsFunc(failureSettings, change.changes) && c.readsFailedJobs(t):
		return c.allowSource(topic, "you can read its failed jobs, and this change can make any job fail")
	}
	return nil
}

// AllowQueueSettings is like AllowSettings, but for a queue group. A group can consume any topic, now or
// later, so the source of its dead-letter topic is every topic.
func (c *Conn) AllowQueueSettings(m *proto.AlterQueueRequest) *proto.Error {
	change := settingsChange{set: m.Set, unset: m.Unset,
		current: map[string]string{proto.TopicConfigDeadLetterTopic: core.FollowTopic}}
	if g := c.reactor.view.QueueGroup(m.Group); g != nil && hasOwnDeadLetterSetting(g) {
		change.current = g.Overrides
	} else {
		change.unset = nil // the group already follows its topics
	}
	if !change.changes(proto.TopicConfigDeadLetterTopic) {
		return nil
	}
	return c.allowRedirect("", m.Set)
}

func hasOwnDeadLetterSetting(g *core.QueueGroup) bool {
	_, has := g.Overrides[proto.TopicConfigDeadLetterTopic]
	return has
}

// allowRedirect authorizes a change of dead.letter.topic. An empty source stands for all topics.
func (c *Conn) allowRedirect(source string, set []proto.TopicConfig) *proto.Error {
	for _, s := range set {
		target := strings.TrimSpace(s.Value)
		if s.Key != proto.TopicConfigDeadLetterTopic || target == "" || target == core.FollowTopic {
			continue
		}
		if e := c.allowDeadLetterTarget(target); e != nil {
			return e
		}
	}
	if source == "" && !c.May(proto.ResourceTopic, "", proto.RightConsume) {
		return c.denial("topic:*", proto.RightConsume,
			"all topics; a group's dead.letter.topic receives failed jobs from any topic, so changing it needs consume on topic:*")
	}
	return c.allowSource(source, "dead.letter.topic decides who can read its failed jobs")
}

// allowSource requires the consume permission on a topic, and says why.
func (c *Conn) allowSource(topic, why string) *proto.Error {
	if c.May(proto.ResourceTopic, topic, proto.RightConsume) {
		return nil
	}
	return c.denial(access.Object(proto.ResourceTopic, topic), proto.RightConsume,
		"topic "+core.Quote(topic)+", which is needed because "+why)
}

func (c *Conn) allowDeadLetterTarget(target string) *proto.Error {
	g := &c.reactor.auth
	if e := c.Allow(proto.ResourceTopic, target, proto.RightProduce); e != nil || !g.policy.HasDenies() {
		return e
	}
	// A dead-letter topic inherits denies, so a mere producer could lock out an ordinary topic's consumers.
	if slices.ContainsFunc(g.deadLetters, func(r access.DeadLetterRoute) bool { return r.To == target }) {
		return nil
	}
	return c.Allow(proto.ResourceTopic, target, access.AlterConfigs)
}

// readsFailedJobs reports whether the connection may read a topic's dead-letter topic, or that of any queue group.
// It ignores queue.groups, because a group that has started keeps running when it is no longer listed.
func (c *Conn) readsFailedJobs(t *core.Topic) bool {
	reads := func(target string) bool {
		return target != "" && c.May(proto.ResourceTopic, target, proto.RightConsume)
	}
	for g := range c.reactor.view.QueueGroups {
		if reads(g.Config.Retry.OwnDeadLetterTopic()) {
			return true
		}
	}
	return reads(t.Config.Queue.DeadLetterTopic)
}
