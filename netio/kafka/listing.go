package kafka

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// To list groups or transactions, a client asks every node for those that it coordinates, and merges the
// responses. If a coordinator has crashed, the client skips that node, or gets an empty list from it after its
// restart. The merged list would then be incomplete without any error. The other nodes therefore return an
// error until they have taken over the crashed node's groups and transactions.

// checkCoordinators passes a coordinators' topic to next, and reports whether all of its leaders are current and
// running. The topic is nil if it doesn't exist yet.
func (s *session) checkCoordinators(name string, next func(topic *core.Topic, ok bool)) {
	r := s.reactor
	topic := r.View().TopicByName(name)
	ok := !r.Stale() && !slices.ContainsFunc(leadersOf(topic), func(node core.NodeID) bool {
		return node == 0 || node != r.settings.NodeID && r.settings.Unreachable(node)
	})
	if !ok || len(r.View().Brokers()) <= 1 {
		next(topic, ok)
		return
	}
	p := &plan{session: s}
	p.admin(&mail.ConfirmLeaders{Topic: name}, func(a *mail.Response, e *proto.Error) {
		r.Refresh()
		topic = r.View().TopicByName(name)
		ok = e == nil && slices.Equal(leadersOf(topic), leadersOf(a.Body.(*core.Topic)))
	})
	p.next(func() { next(topic, ok) })
}

func leadersOf(topic *core.Topic) (leaders []core.NodeID) {
	for i := 0; topic != nil && i < len(topic.Partitions); i++ {
		leaders = append(leaders, topic.Partitions[i].Leader)
	}
	return leaders
}
