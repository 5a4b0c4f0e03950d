package metadata

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// awaitPropagation completes a change that is already visible on this node. It first waits up to peerTimeout for
// the other live nodes to publish the epoch, so that a new topic is immediately usable everywhere.
func (rn *raftNode) awaitPropagation(c *change, epoch uint64) {
	c.outcome.Epoch = epoch // for the response
	if c.request.Kind == 0 && c.group == nil {
		rn.complete(c)
		return
	}
	f := rn.shard.NewFanout(nil)
	for _, b := range rn.shard.Ports.Members.Load().Brokers() {
		if rn.mayHaveClients(b.ID) && rn.shard.CanSendRPC() {
			f.Send(&mail.Message{Kind: mail.MessageAwaitMetadata, Epoch: epoch,
				To: rn.shard.AddressAt(b.ID, core.MetadataPartition)})
		}
	}
	f.Await(peerTimeout, func(bool) { rn.complete(c) })
}

// mayHaveClients reports whether another node may be serving. Right after it has started, clients
// can arrive before the first heartbeat does.
func (rn *raftNode) mayHaveClients(node core.NodeID) bool {
	startedAt, started := rn.startedAt[node]
	justStarted := started && rn.shard.Now-startedAt < int64(peerTimeout)
	return node != rn.shard.Options.Rules.Node && (justStarted || !rn.peers.Down(node))
}
