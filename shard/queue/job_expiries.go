package queue

import (
	"maps"

	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// expirySweepMin is the minimum number of jobExpiries.put calls between two sweeps.
const expirySweepMin = 64

// jobExpiries holds when some of a window's pending jobs expire, in Unix milliseconds. It lives
// only in the leader's memory, and is filled as the jobs are read.
type jobExpiries struct {
	byOffset   map[int64]int64
	untilSweep int // calls to put before the finished jobs are dropped
}

func (n *jobExpiries) put(w *window.Window, offset, expiresAt int64) {
	if n.untilSweep--; n.untilSweep < 0 {
		maps.DeleteFunc(n.byOffset, func(offset, _ int64) bool { return !w.Pending(offset) })
		n.untilSweep = max(expirySweepMin, len(n.byOffset))
	}
	if n.byOffset == nil {
		n.byOffset = map[int64]int64{}
	}
	n.byOffset[offset] = expiresAt
}
