package reactor

import (
	"slices"
	"sync/atomic"
	"time"
)

// handOverPoll is how often a node that is about to stop asks its shards whether they still lead.
const handOverPoll = 5 * time.Millisecond

// handOver is that question to one shard, and its answer.
type handOver struct{ asked, done atomic.Bool }

// HandOver has other nodes lead what this one leads, while it still serves clients and can send
// them there. It says whether that was done within the limit; what is left fails over after the
// stop.
func (n *Node) HandOver(limit time.Duration) bool {
	if n.nodes == nil {
		return true
	}
	deadline := n.options.Clock.Monotonic() + int64(limit)
	for slices.ContainsFunc(n.loops, func(l *Loop) bool { return !l.handOver.done.Load() }) {
		if n.options.Clock.Monotonic() > deadline || n.Err() != nil {
			return false
		}
		for _, l := range n.loops {
			l.handOver.asked.Store(true)
			l.waker.Kick()
		}
		time.Sleep(handOverPoll)
	}
	return true
}

// answerHandOver runs on the shard's thread.
func (l *Loop) answerHandOver() {
	if l.handOver.asked.Load() && l.handOver.asked.Swap(false) {
		l.handOver.done.Store(l.machine.HandOver())
	}
}
