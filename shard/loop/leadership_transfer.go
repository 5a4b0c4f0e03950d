package loop

import (
	"slices"
	"sync/atomic"
	"time"
)

// transferPollInterval is how often a stopping node checks whether its shards still lead
// partitions.
const transferPollInterval = 5 * time.Millisecond

// transferRequest is the leadership transfer request to one shard, and its result.
type transferRequest struct{ requested, done atomic.Bool }

// TransferLeaderships moves this node's leaderships to other nodes, while it can still redirect
// clients. It reports whether that finished within limit. Remaining partitions fail over after
// shutdown.
func (n *Node) TransferLeaderships(limit time.Duration) bool {
	if n.nodes == nil {
		return true
	}
	deadline := n.options.Clock.Monotonic() + int64(limit)
	for !n.RequestTransfer() {
		if n.options.Clock.Monotonic() > deadline || n.Err() != nil {
			return false
		}
		time.Sleep(transferPollInterval)
	}
	return true
}

// RequestTransfer runs one step of TransferLeaderships, and reports whether the transfer is
// complete.
func (n *Node) RequestTransfer() bool {
	if !slices.ContainsFunc(n.loops, func(l *Loop) bool { return !l.transfer.done.Load() }) {
		return true
	}
	for _, l := range n.loops {
		l.transfer.requested.Store(true)
		l.waker.Kick()
	}
	return false
}

// handleTransferRequest runs on the shard's thread.
func (l *Loop) handleTransferRequest() {
	if l.transfer.requested.Load() && l.transfer.requested.Swap(false) {
		l.transfer.done.Store(l.machine.TransferLeaderships())
	}
}
