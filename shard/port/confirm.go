package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// Confirmations holds what waits for a quorum to confirm that this node still leads a partition. A
// deposed leader cannot commit, but it could respond from stale state.
type Confirmations struct {
	// Start starts a confirmation round and returns its number. It is nil on a single broker.
	Start func() uint32
	// Round is the last round that a quorum has confirmed.
	Round uint32

	waiting core.Queue[pendingConfirmation]
}

type pendingConfirmation struct {
	index  core.Index
	round  uint32
	waiter CommitWaiter
}

// Confirm notifies w once the frame at an index is durable and a quorum has confirmed this leader
// after the call. Index 0 waits only for the confirmation. A single broker needs none, so w may be
// notified before Confirm returns. Waiters continue in order, and each caller limits its own.
//
// A caller that appends a frame after its request arrived can use Commits instead, because a commit
// also confirms the leader.
func (p *Partition) Confirm(index core.Index, w CommitWaiter) {
	c := &p.Confirmations
	if p.Retired {
		w.Failed(p.RetiredErr)
		return
	}
	pending := pendingConfirmation{index: index, waiter: w}
	if c.Start != nil {
		pending.round = c.Start()
	}
	if c.waiting.Len() == 0 && p.confirmed(&pending) {
		w.Committed()
		return
	}
	c.waiting.Push(pending)
}

func (p *Partition) confirmed(c *pendingConfirmation) bool {
	return c.round <= p.Confirmations.Round &&
		c.index <= p.Replica.CommittedIndex(core.DurabilitySync)
}

// AdvanceConfirmations notifies the waiters that are confirmed.
func (p *Partition) AdvanceConfirmations() {
	for q := &p.Confirmations.waiting; q.Len() > 0 && p.confirmed(q.Front()); q.Shrink() {
		q.Pop().waiter.Committed()
	}
}

// Len returns the number of waiters.
func (c *Confirmations) Len() int { return c.waiting.Len() }

// Fail fails all waiters.
func (c *Confirmations) Fail(err *proto.Error) {
	for c.waiting.Len() > 0 {
		c.waiting.Pop().waiter.Failed(err)
	}
}
