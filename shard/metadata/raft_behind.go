package metadata

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/mail"
)

// A node applies a change only once it is on its own disk. If that disk hangs, the node keeps responding from
// outdated metadata, so its clients have to be sent elsewhere. That takes evidence that another node is ahead,
// because there is no better node if all disks are slow.

// epochWaiter is another node's request to be told when this node has published a metadata epoch.
type epochWaiter struct {
	mail.Message
	since int64 // monotonic
}

// nodeAhead returns a node with metadata that this node is late to publish, or 0.
func (rn *raftNode) nodeAhead() core.NodeID {
	if rn.group != nil && rn.logLag() >= staleAfter && rn.group.DiskLags() {
		if leader := rn.group.Status().Leader; leader != 0 && leader != rn.shard.Options.Rules.Node {
			return leader
		}
	}
	// The sender tells its client after peerTimeout that the change is visible. The reactors must know before then.
	if n := len(rn.epochWaiters); n > 0 && rn.shard.Now-rn.epochWaiters[0].since >= int64(peerTimeout/2) {
		return rn.epochWaiters[n-1].From.Node
	}
	return 0
}

// hearsQuorum reports whether this node is in contact with most of the metadata voters.
func (rn *raftNode) hearsQuorum() bool {
	if rn.group == nil {
		return false
	}
	voters, heard := rn.group.Members().Voters, 0
	for _, node := range voters {
		if node == rn.shard.Options.Rules.Node || !rn.peers.Down(node) && !rn.isSilent(node) {
			heard++
		}
	}
	return 2*heard > len(voters)
}

// checkBehind tells the reactors whether another node is ahead. Requests for the newest metadata still wait for this
// node to catch up, until it is also stale.
func (rn *raftNode) checkBehind() {
	ahead := rn.nodeAhead()
	rn.shard.Ports.SetAhead(ahead)
	rn.shard.Ports.SetQuorum(rn.hearsQuorum())
	if rn.leftBehind = ahead != 0 && rn.stale != ""; rn.leftBehind {
		rn.rejectReads(mail.ErrLeftBehind)
	}
}
