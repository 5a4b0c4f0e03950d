package reactor

import "github.com/pulsemq/pulsemq/core"

// queuedChainsMax bounds the chains of operations that wait for the shard's thread.
const queuedChainsMax = 256

// diskQueue is the machine's disk. Only the shard's own thread may use the driver, so what an
// inline turn submits waits here for that.
type diskQueue struct {
	driver core.Disk
	inline bool // the turn is another thread's
	chains core.Queue[*core.DiskOp]
}

// Submit takes a chain; none overtakes those that wait.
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

// pass gives the driver what waits, as far as that has room.
func (q *diskQueue) pass() {
	for q.chains.Len() > 0 && q.driver.Submit(*q.chains.Front()) {
		q.chains.Pop()
	}
}
