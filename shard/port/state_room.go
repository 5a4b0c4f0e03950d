package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/ledger"
)

// StateRoom returns how much state of a class all of the partition's replicas have room for.
func (p *Partition) StateRoom(kind ledger.StateKind, class ledger.StateClass) int {
	return p.Shard.Ledger.RoomOnAll(p.limitingNodes(), kind, class)
}

// ReserveState admits state if all of the partition's replicas have room for it.
func (p *Partition) ReserveState(kind ledger.StateKind, bytes int, class ledger.StateClass) *proto.Error {
	return p.Shard.Ledger.ReserveOnAll(p.limitingNodes(), kind, bytes, class)
}

// RejectState records that there was no room for some bytes. If only another node lacks it, it returns that node.
func (p *Partition) RejectState(kind ledger.StateKind, bytes int, class ledger.StateClass) core.NodeID {
	return p.Shard.Ledger.RejectOnAll(p.limitingNodes(), kind, bytes, class)
}

// limitingNodes returns the nodes whose memory limits the partition's state.
func (p *Partition) limitingNodes() []core.NodeID {
	if !p.Shard.Ledger.Limited() {
		return nil
	}
	return p.Topic.Partitions[p.Number].Voters
}
