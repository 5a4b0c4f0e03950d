package metadata

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// confirmationReadTime limits a mail.ConfirmLeaders request's wait for the controller.
const confirmationReadTime = int64(2 * peerTimeout)

// confirmation is a mail.ConfirmLeaders request that waits for the other leaders to respond.
type confirmation struct {
	shard     *port.Shard
	request   mail.Request
	topic     *core.Topic
	rpcs      []port.RPC // by node
	remaining int
	timer     port.Timer
}

func (s *Service) confirmLeaders(r *mail.Request, body *mail.ConfirmLeaders) {
	nodes := s.state.Nodes()
	c := &confirmation{shard: s.shard, request: *r, topic: s.state.View().TopicByName(body.Topic), rpcs: make([]port.RPC, len(nodes))}
	for i, n := range nodes {
		if c.topic == nil || n.ID == s.shard.Options.Rules.Node ||
			!slices.ContainsFunc(c.topic.Partitions, func(p core.TopicPartition) bool { return p.Leader == n.ID }) {
			continue
		}
		if !s.shard.CanSendRPC() {
			c.Expire()
			return
		}
		c.remaining++
		// Every running node has published epoch 0, so it responds at once.
		s.shard.SendRPC(&c.rpcs[i], c, &mail.Message{Kind: mail.MessageAwaitMetadata,
			To: s.shard.AddressAt(n.ID, core.MetadataPartition)})
	}
	if c.remaining == 0 {
		s.shard.Reply(r, c.topic)
		return
	}
	s.shard.Wheel.Arm(&c.timer, c, s.shard.Now+int64(peerTimeout))
}

// OnResponse counts one leader's response.
func (c *confirmation) OnResponse(*mail.Message) {
	if c.remaining--; c.remaining == 0 {
		c.shard.Wheel.Disarm(&c.timer)
		c.shard.Reply(&c.request, c.topic)
	}
}

// Expire fails the request.
func (c *confirmation) Expire() {
	for i := range c.rpcs {
		c.rpcs[i].Cancel()
	}
	c.shard.Reject(&c.request, port.ErrTimedOutRequest)
}
