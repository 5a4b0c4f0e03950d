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

	// redirectTime is how long a stopping node stays up after its leaderships have moved, and after the last ack
	// that it has forwarded. A client follows a redirect at once, but backs off after a closed connection.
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
	began                        bool
	beganAt, transferredAt       int64 // monotonic
	forwardsUntil                int64 // monotonic; it rises while share consumers have jobs to acknowledge
}

// forwardTime returns how long a stopping node may wait for share consumers' acks, which only it can pass to the new
// leaders. The rest of the timeout is for requests in flight and the last fsync.
func (n *Node) forwardTime() time.Duration { return n.options.Config.Broker.ShutdownTimeout * 2 / 3 }

// TransferLeaderships moves this node's leaderships to other nodes, and then redirects clients for a
// moment. It reports whether the leaderships moved within limit. Remaining partitions fail over after
// shutdown. It also waits while awaitsAcks reports that share consumers have jobs from the moved partitions.
func (n *Node) TransferLeaderships(limit time.Duration, awaitsAcks func() bool) bool {
	if n.nodes == nil {
		return true
	}
	for !n.RequestTransfer(limit, awaitsAcks()) && n.Err() == nil {
		time.Sleep(transferPollInterval)
	}
	return n.departure.transferred
}

// RequestTransfer runs one step of TransferLeaderships, and reports whether the node may stop.
func (n *Node) RequestTransfer(limit time.Duration, awaitsAcks bool) bool {
	d, now := &n.departure, n.options.Clock.Monotonic()
	if !d.began {
		d.began, d.beganAt, d.forwardsUntil = true, now, now
	}
	if awaitsAcks {
		d.forwardsUntil = min(now+redirectTime, d.beganAt+int64(n.forwardTime()))
	}
	done := !slices.ContainsFunc(n.loops, func(l *Loop) bool { return !l.transfer.done.Load() })
	if done && !d.transferred {
		d.transferredAt = now
	}
	d.transferred = done
	led := slices.ContainsFunc(n.loops, func(l *Loop) bool { return l.transfer.led.Load() })
	waited := now - d.transferredAt
	redirected := done && (waited >= redirectTime || !led && waited >= arrivalTime)
	if (redirected || now-d.beganAt > int64(limit)) && now >= d.forwardsUntil {
		return true
	}
	askController := done && !d.controllerAsked && waited >= controllerDelay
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
