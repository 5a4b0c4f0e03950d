package queue

import (
	"maps"

	"github.com/pulsemq/pulsemq/shard/queue/window"
)

// timeSweepMin is the minimum number of jobTimes.put calls between two sweeps.
const timeSweepMin = 64

// jobTimes holds a time for some of a window's pending jobs. It lives only in the leader's memory,
// and is filled as the jobs are read.
type jobTimes struct {
	byOffset   map[int64]int64
	untilSweep int // calls to put before the finished jobs are dropped
}

func (n *jobTimes) put(w *window.Window, offset, at int64) {
	if n.untilSweep--; n.untilSweep < 0 {
		maps.DeleteFunc(n.byOffset, func(offset, _ int64) bool { return !w.Pending(offset) })
		n.untilSweep = max(timeSweepMin, len(n.byOffset))
	}
	if n.byOffset == nil {
		n.byOffset = map[int64]int64{}
	}
	n.byOffset[offset] = at
}
