package load

import "sync/atomic"

// Budget is the number of requests that a run's senders may still send. A nil budget is unlimited.
type Budget struct{ left atomic.Int64 }

// NewBudget returns a budget for the given number of requests.
func NewBudget(requests int64) *Budget {
	b := new(Budget)
	b.left.Store(requests)
	return b
}

// Take uses one request, and returns false if none is left.
func (b *Budget) Take() bool {
	if b == nil {
		return true
	}
	if b.left.Add(-1) >= 0 {
		return true
	}
	b.left.Add(1)
	return false
}

// Return refunds a request that the Go SDK could not deliver. It is sent again with a new counter.
func (b *Budget) Return() {
	if b != nil {
		b.left.Add(1)
	}
}
