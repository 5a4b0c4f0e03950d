package reactor

import "github.com/pulsemq/pulsemq/core"

// queuedChainsMax limits the chains of operations that wait for the shard's thread.
const queuedChainsMax = 256

// diskQueue is the machine's disk. Only the shard's own thread may use the driver, so operations
// submitted in an inline turn wait here for that thread.
type diskQueue struct {
	driver core.Disk
	inline bool // another thread is running the turn
	chains core.Queue[*core.DiskOp]
}

// Submit accepts a chain of operations, which never overtakes queued chains.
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
