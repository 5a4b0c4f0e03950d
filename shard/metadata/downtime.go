package metadata

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// downtimes measures how long the other nodes have been down, so that this node can continue the
// count if it becomes the controller. Its clock only runs while this node is in touch with the
// cluster, so that its own pauses and isolation don't count against the others.
type downtimes struct {
	clock       int64
	heartbeatAt int64                 // monotonic, the last heartbeat from any node
	upAt        map[core.NodeID]int64 // by clock, the last time that any node heard it
}

// heartbeat records that a node and those it hears are up. hasLeader tells whether this node knows
// a controller.
func (d *downtimes) heartbeat(node core.NodeID, hears []core.NodeID, now int64, hasLeader bool) {
	if d.upAt == nil {
		d.upAt = map[core.NodeID]int64{}
	} else if gap := now - d.heartbeatAt; hasLeader && gap < int64(peerTimeout) {
		d.clock += gap
	}
	d.heartbeatAt, d.upAt[node] = now, d.clock
	for _, other := range hears {
		d.upAt[other] = d.clock
	}
}

// of returns a node's downtime. If it was never heard, the count began with this process.
func (d *downtimes) of(node core.NodeID) time.Duration { return time.Duration(d.clock - d.upAt[node]) }
