package proxy

import (
	"encoding/binary"
	"math"

	"github.com/pulsemq/pulsemq/proto"
)

// leader is who the proxy pretends to lead all partitions.
type leader struct {
	node  uint32 // 0: nobody
	epoch int32  // 0 until the first Move: nothing is pretended
	hint  bool   // only rejections name it; else only METADATA does
}

// Move makes node 1, node 2 or nobody (0) the leader for PRODUCE, FETCH and subscriptions.
func (p *Proxy) Move(node uint32, hint bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leader = leader{node, p.leader.epoch + 100, hint} // above the broker's own epochs
	for l := range p.links {
		l.checkSubscribed()
	}
}

// lead rejects a request that has come to the wrong node.
func (l *link) lead(f *frame) bool {
	if l.leader.epoch == 0 {
		return true
	}
	// The broker doesn't know the simulated leader epoch, so it gets -1.
	switch rejection := l.notLeader(); f.Command {
	case proto.CommandProduce, proto.CommandFetch:
		if rejection != nil {
			l.reject(f, rejection)
			return false
		}
		binary.BigEndian.PutUint32(f.payload[16+4:], math.MaxUint32) // after the topic ID and partition
	case proto.CommandSubscribe:
		if rejection != nil {
			l.rejectPartitions(f, rejection)
		}
		rewrite(f, func(m *proto.SubscribeRequest) {
			for i := range m.Add {
				m.Add[i].LeaderEpoch = -1
			}
		})
	}
	return true
}

// notLeader returns the error for a request to this link's node, or nil if that node is the leader.
func (l *link) notLeader() *proto.Error {
	if l.leader.epoch == 0 || l.node == l.leader.node {
		return nil
	}
	rejection := proto.CodeNotLeader.Errorf("node %d is not the leader", l.node)
	if l.leader.hint {
		rejection.Leader = &proto.LeaderHint{NodeID: l.leader.node, LeaderEpoch: l.leader.epoch,
			Address: l.address(l.leader.node).String()}
	}
	return rejection
}

// advertise puts the proxy's nodes in the place of the broker.
func (l *link) advertise(f *frame) {
	var hello proto.HelloResponse
	if f.Command == proto.CommandHello && hello.Decode(f.payload) == nil {
		hello.NodeID = l.node
		f.payload = hello.AppendTo(nil)
	}
	var m proto.MetadataResponse
	if f.Command != proto.CommandMetadata || m.Decode(f.payload) != nil {
		return
	}
	m.Brokers = nil
	for node := uint32(1); node <= max(l.leader.node, 1); node++ {
		m.Brokers = append(m.Brokers, proto.MetadataBroker{NodeID: node, Host: "127.0.0.1",
			Port: uint16(l.address(node).Port)})
	}
	if l.leader.epoch > 0 && !l.leader.hint {
		for _, topic := range m.Topics {
			for i := range topic.Partitions {
				topic.Partitions[i].Leader = l.leader.node
				topic.Partitions[i].LeaderEpoch = l.leader.epoch
			}
		}
	}
	f.payload = m.AppendTo(nil)
}
