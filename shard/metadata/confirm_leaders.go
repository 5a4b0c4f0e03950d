package metadata

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// confirmationReadTime limits a mail.ConfirmLeaders request's wait for the controller.
const confirmationReadTime = int64(2 * peerTimeout)

// confirmLeaders replies with a topic once its leaders on other nodes have responded.
func (s *Service) confirmLeaders(r *mail.Request, body *mail.ConfirmLeaders) {
	request, topic, f := *r, s.state.View().TopicByName(body.Topic), s.shard.NewFanout(nil)
	for _, n := range s.state.Nodes() {
		if topic == nil || n.ID == s.shard.Options.Rules.Node ||
			!slices.ContainsFunc(topic.Partitions, func(p core.TopicPartition) bool { return p.Leader == n.ID }) {
			continue
		}
		if !s.shard.CanSendRPC() {
			f.Cancel()
			s.shard.Reject(r, port.ErrTimedOutRequest)
			return
		}
		// Every running node has published epoch 0, so it responds at once.
		f.Send(&mail.Message{Kind: mail.MessageAwaitMetadata, To: s.shard.AddressAt(n.ID, core.MetadataPartition)})
	}
	f.Await(peerTimeout, func(complete bool) {
		if complete {
			s.shard.Reply(&request, topic)
		} else {
			s.shard.Reject(&request, port.ErrTimedOutRequest)
		}
	})
}
