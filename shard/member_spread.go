package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// spread is a change that is already visible on this node. The response waits until it is also
// visible on the other live nodes, so that a new topic is immediately usable everywhere.
type spread struct {
	change *change
	asked  []spreadQuestion // by node
	left   int              // nodes that have not responded
	timer  port.Timer
}

type spreadQuestion struct {
	port.Question
	spread *spread
}

// spread waits up to spreadWaitMax for the other nodes to publish the epoch.
func (m *member) spread(c *change, epoch uint64) {
	machine := m.admin.machine
	s := &spread{change: c}
	brokers := machine.Ports.Members.Load().Brokers()
	if c.request.Kind != 0 || c.group != nil {
		s.asked = make([]spreadQuestion, len(brokers))
	}
	for i := range s.asked {
		q, node := &s.asked[i], brokers[i].ID
		if at, heard := m.heard[node]; heard && machine.Now-at < int64(spreadWaitMax) &&
			machine.MayAsk() {
			q.spread = s
			s.left++
			machine.Ask(&q.Question, q, &mail.Message{Kind: mail.MessageAwaitMetadata, Epoch: epoch,
				To: machine.AddressAt(node, core.MetadataPartition)})
		}
	}
	if s.left == 0 {
		c.succeed()
		return
	}
	machine.Wheel.Arm(&s.timer, s, machine.Now+int64(spreadWaitMax))
}

// Answered counts one node's response.
func (q *spreadQuestion) Answered(*mail.Message) {
	if q.spread.left--; q.spread.left == 0 {
		q.spread.change.admin.machine.Wheel.Disarm(&q.spread.timer)
		q.spread.change.succeed()
	}
}

// Expire finishes the change without the nodes that have not responded.
func (s *spread) Expire() {
	for i := range s.asked {
		s.asked[i].Withdraw()
	}
	s.change.succeed()
}
