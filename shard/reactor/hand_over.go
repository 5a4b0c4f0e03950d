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
	for !n.AskHandOver() {
		if n.options.Clock.Monotonic() > deadline || n.Err() != nil {
			return false
		}
		time.Sleep(handOverPoll)
	}
	return true
}

// AskHandOver is one step of HandOver, and says whether that is done.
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
