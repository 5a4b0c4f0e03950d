package metadata

import (
	"slices"

	"github.com/pulsemq/pulsemq/cluster"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// The state has a new topic before the published view does. A client that is told that the topic exists will
// use it next, so that response waits for the view, like the response to the request that created the topic.

// onceVisible calls respond when the published view has a topic that the state has.
func (s *Service) onceVisible(topic string, respond func()) {
	concerns := func(c cluster.Change) bool { return c.Topic != nil && c.Topic.Name == topic }
	for i := -1; i < s.queued.Len(); i++ {
		c := s.current
		if i >= 0 {
			c = *s.queued.At(i)
		}
		if c != nil && slices.ContainsFunc(c.outcome.ByTopic(), concerns) && len(c.duplicates) < changesMax {
			c.duplicates = append(c.duplicates, respond)
			return
		}
	}
	respond()
}

// awaitTopic delays a group's response until an existing topic is visible.
func (s *Service) awaitTopic(g *changeGroup, topic string) {
	g.remaining++
	s.onceVisible(topic, g.changeDone)
}

// rejectExisting rejects a request to create a topic that the state has.
func (s *Service) rejectExisting(r *mail.Request, topic string, err *proto.Error) {
	g := &changeGroup{err: err}
	s.shard.StartTimeout(&g.RequestTimeout, r)
	s.awaitTopic(g, topic)
}
