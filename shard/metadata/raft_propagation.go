package metadata

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
)

// propagation is a change that is already visible on this node. The response waits until it is also
// visible on the other live nodes, so that a new topic is immediately usable everywhere.
type propagation struct {
	node      *raftNode
	change    *change
	questions []propagationQuestion // by node
	remaining int                   // nodes that have not responded
	timer     port.Timer
}

type propagationQuestion struct {
	port.RPC
	propagation *propagation
}

// awaitPropagation waits up to peerTimeout for the other nodes to publish the epoch.
func (rn *raftNode) awaitPropagation(c *change, epoch uint64) {
	p := &propagation{node: rn, change: c}
	brokers := rn.shard.Ports.Members.Load().Brokers()
	if c.request.Kind != 0 || c.group != nil {
		p.questions = make([]propagationQuestion, len(brokers))
	}
	for i := range p.questions {
		q, node := &p.questions[i], brokers[i].ID
		if at, heard := rn.lastHeard[node]; heard && rn.shard.Now-at < int64(peerTimeout) &&
			rn.shard.CanSendRPC() {
			q.propagation = p
			p.remaining++
			rn.shard.SendRPC(&q.RPC, q, &mail.Message{Kind: mail.MessageAwaitMetadata, Epoch: epoch,
				To: rn.shard.AddressAt(node, core.MetadataPartition)})
		}
	}
	if p.remaining == 0 {
		rn.complete(c)
		return
	}
	rn.shard.Wheel.Arm(&p.timer, p, rn.shard.Now+int64(peerTimeout))
}

// OnResponse counts one node's response.
func (q *propagationQuestion) OnResponse(*mail.Message) {
	p := q.propagation
	if p.remaining--; p.remaining == 0 {
		p.node.shard.Wheel.Disarm(&p.timer)
		p.node.complete(p.change)
	}
}

// Expire finishes the change without the nodes that have not responded.
func (p *propagation) Expire() {
	for i := range p.questions {
		p.questions[i].Cancel()
	}
	p.node.complete(p.change)
}
