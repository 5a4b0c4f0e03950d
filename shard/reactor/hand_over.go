package reactor

import (
	"slices"
	"sync/atomic"
	"time"
)

// handOverPoll is how often a stopping node checks whether its shards still lead partitions.
const handOverPoll = 5 * time.Millisecond

// handOver is the handoff request to one shard, and its result.
type handOver struct{ asked, done atomic.Bool }

// HandOver moves this node's leaderships to other nodes, while it can still redirect clients. It
// reports whether that finished within limit. Remaining partitions fail over after shutdown.
func (n *Node) HandOver(limit time.Duration) bool {
	if n.nodes == nil {
		return true
	}
	deadline := n.options.Clock.Monotonic() + int64(limit)
	for !n.AskHandOver() {
		if n.options.Clock.Monotonic() > deadline || n.Err() != nil {
			return false
		}
		time.Sleep(handOverPoll)
	}
	return true
}

// AskHandOver runs one step of HandOver, and reports whether the handoff is complete.
func (n *Node) AskHandOver() bool {
	if !slices.ContainsFunc(n.loops, func(l *Loop) bool { return !l.handOver.done.Load() }) {
		return true
	}
	for _, l := range n.loops {
		l.handOver.asked.Store(true)
		l.waker.Kick()
	}
	return false
}

// answerHandOver runs on the shard's thread.
func (l *Loop) answerHandOver() {
	if l.handOver.asked.Load() && l.handOver.asked.Swap(false) {
		l.handOver.done.Store(l.machine.HandOver())
	}
}
