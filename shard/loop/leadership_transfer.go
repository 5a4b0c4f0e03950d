package loop

import (
	"slices"
	"sync/atomic"
	"time"
)

const (
	// transferPollInterval is how often a stopping node checks whether its shards still lead
	// partitions.
	transferPollInterval = 5 * time.Millisecond

	// redirectTime is how long a stopping node stays up after its leaderships have moved. A client follows
	// a redirect at once, but backs off after a closed connection.
	redirectTime = int64(500 * time.Millisecond)

	// arrivalTime is how long a stopping node that leads nothing waits for a leadership that is already on its way.
	arrivalTime = int64(100 * time.Millisecond)

	// controllerDelay is when, during that time, the node gives up the controller's role. The new leaders
	// need a controller first, to activate their epochs.
	controllerDelay = int64(100 * time.Millisecond)
)

// transferRequest is the leadership transfer request to one shard, and its result.
type transferRequest struct {
	requested, done atomic.Bool
	led             atomic.Bool // the shard had a leadership to transfer
	controller      atomic.Bool // the controller's role must move too
}

// departure is the progress of Node.RequestTransfer.
type departure struct {
	transferred, controllerAsked bool
	transferredAt                int64 // monotonic
}

// TransferLeaderships moves this node's leaderships to other nodes, and then redirects clients for a
// moment. It reports whether the leaderships moved within limit. Remaining partitions fail over after
// shutdown.
func (n *Node) TransferLeaderships(limit time.Duration) bool {
	if n.nodes == nil {
		return true
	}
	deadline := n.options.Clock.Monotonic() + int64(limit)
	for !n.RequestTransfer() && n.options.Clock.Monotonic() <= deadline && n.Err() == nil {
		time.Sleep(transferPollInterval)
	}
	return n.departure.transferred
}

// RequestTransfer runs one step of TransferLeaderships, and reports whether the node may stop.
func (n *Node) RequestTransfer() bool {
	d, now := &n.departure, n.options.Clock.Monotonic()
	done := !slices.ContainsFunc(n.loops, func(l *Loop) bool { return !l.transfer.done.Load() })
	if done && !d.transferred {
		d.transferredAt = now
	}
	d.transferred = done
	led := slices.ContainsFunc(n.loops, func(l *Loop) bool { return l.transfer.led.Load() })
	if waited := now - d.transferredAt; done && (waited >= redirectTime || !led && waited >= arrivalTime) {
		return true
	}
	askController := done && !d.controllerAsked && now-d.transferredAt >= controllerDelay
	for _, l := range n.loops {
		if askController {
			d.controllerAsked = true
			l.transfer.controller.Store(true)
		}
		l.transfer.requested.Store(true)
		l.waker.Kick()
	}
	return false
}

// handleTransferRequest runs on the shard's thread.
func (l *Loop) handleTransferRequest() {
	t := &l.transfer
	if !t.requested.Load() || !t.requested.Swap(false) {
		return
	}
	done := l.machine.TransferLeaderships()
	if !done {
		t.led.Store(true)
	}
	t.done.Store(done)
	if metadata := l.machine.Metadata(); t.controller.Swap(false) && metadata != nil {
		metadata.TransferController()
	}
}
