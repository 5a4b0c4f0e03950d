package replica

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// linkDelay measures how long the batches to a node wait for their acks.
type linkDelay struct {
	waited, ticks int64
	bytes         uint64
}

// sampleDelay notes the age of the oldest unacked batch, in whole ticks.
func (n *peerNode) sampleDelay(ticks int) {
	if n.delay.ticks++; n.shards > 0 && n.inflight.batches.Len() > 0 {
		n.delay.waited += int64(ticks-1-n.inflight.batches.Front().tick) * int64(TickInterval)
	}
}

// TakeLinkDelays calls f for each link that had traffic since the last call. It passes the mean age of
// the oldest unacked batch, which is never 0, and the bytes sent.
func (r *Replicator) TakeLinkDelays(f func(node core.NodeID, delay time.Duration, bytes uint64)) {
	for _, n := range r.nodes {
		if d := n.delay; d.bytes > 0 || d.waited > 0 {
			f(n.id, time.Duration(max(1, d.waited/max(1, d.ticks))), d.bytes)
		}
		n.delay = linkDelay{}
	}
}
