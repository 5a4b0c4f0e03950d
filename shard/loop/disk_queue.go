package loop

import "github.com/pulsemq/pulsemq/core"

// queuedChainsMax limits the disk submissions that wait for the shard's thread. Each is a chain: a
// linked list of operations.
const queuedChainsMax = 256

// diskQueue is the core.Disk that the shard's state machine uses. Only the shard's own thread may
// use the driver. When another thread runs a turn (see inline.go), its disk operations wait here
// for the shard's thread.
type diskQueue struct {
	driver core.Disk
	inline bool // another thread is running the turn
	chains core.Queue[*core.DiskOp]
}

// Submit accepts a linked list of operations. They never overtake operations that are already
// queued.
func (q *diskQueue) Submit(op *core.DiskOp) bool {
	if !q.inline {
		return q.chains.Len() == 0 && q.driver.Submit(op)
	}
	if q.chains.Len() == queuedChainsMax {
		return false
	}
	q.chains.Push(op)
	return true
}

// drain submits queued chains to the driver until it is full.
func (q *diskQueue) drain() {
	for q.chains.Len() > 0 && q.driver.Submit(*q.chains.Front()) {
		q.chains.Pop()
	}
}
