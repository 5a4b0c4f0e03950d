package port

import (
	"github.com/pulsemq/pulsemq/cluster/replica"
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// CommitLevel is the condition that a log entry must reach before its CommitWaiter is notified.
type CommitLevel uint8

const (
	// CommitWritten means that the frame is committed, but possibly not fsynced.
	CommitWritten CommitLevel = iota
	// CommitDurable means that the frame is committed and survives a power loss.
	CommitDurable
	// CommitApplied means that the frame is durable and has taken effect in this node's log.
	CommitApplied
)

// CommitWaiter waits for a frame. Exactly one of its methods is called, once.
type CommitWaiter interface {
	Committed()
	// Failed is called if the partition stops serving permanently before the log entry is
	// committed. The entry may be stored anyway.
	Failed(err *proto.Error)
}

// CommitQueue holds everything that waits for a partition's frames, except for produces. Waiters
// continue in the order in which they were added. Each caller limits its own waiters.
type CommitQueue struct {
	waiting core.Queue[pendingCommit]
}

type pendingCommit struct {
	index  core.Index
	level  CommitLevel
	waiter CommitWaiter
}

// Wait adds a waiter for the frame at an index. With index 0, it waits only for earlier waiters.
func (q *CommitQueue) Wait(index core.Index, level CommitLevel, w CommitWaiter) {
	q.waiting.Push(pendingCommit{index, level, w})
}

// Len returns the number of waiters.
func (q *CommitQueue) Len() int { return q.waiting.Len() }

// All iterates over the waiters in order.
func (q *CommitQueue) All(yield func(CommitWaiter) bool) {
	for i := 0; i < q.waiting.Len() && yield(q.waiting.At(i).waiter); i++ {
	}
}

// Advance notifies the waiters whose log entries have reached the CommitLevel that they wait for.
func (q *CommitQueue) Advance(r *replica.Replica) {
	for q.Step(r) {
	}
}

// Step is like Advance, but notifies at most one waiter. It reports whether the next one can continue too.
func (q *CommitQueue) Step(r *replica.Replica) (more bool) {
	if q.due(r) {
		q.waiting.Pop().waiter.Committed()
		q.waiting.Shrink()
	}
	return q.due(r)
}

func (q *CommitQueue) due(r *replica.Replica) bool {
	return q.waiting.Len() > 0 && q.waiting.Front().reached(r)
}

func (c *pendingCommit) reached(r *replica.Replica) bool {
	switch c.level {
	case CommitWritten:
		return c.index <= r.CommittedIndex(core.DurabilityBatch)
	case CommitDurable:
		return c.index <= r.CommittedIndex(core.DurabilitySync)
	}
	return c.index <= r.AppliedIndex()
}

// Fail fails all waiters.
func (q *CommitQueue) Fail(err *proto.Error) {
	for q.waiting.Len() > 0 {
		q.waiting.Pop().waiter.Failed(err)
	}
}
