package memory

import "sync/atomic"

// Pool is the part of the heap that all budgets borrow from when they need more than their guaranteed
// amount. It is safe for concurrent use, and never blocks. The budgets of a nil pool are unlimited.
type Pool struct {
	free     atomic.Int64
	borrowed [Uses]atomic.Int64
	listable atomic.Int64

	plan Plan
}

// NewPool returns a pool from which nothing is borrowed.
func NewPool(plan Plan) *Pool {
	p := &Pool{plan: plan}
	p.free.Store(int64(plan.Pool))
	return p
}

// Budget returns an empty budget for a use. Call it once for each instance of the use's scope.
func (p *Pool) Budget(use Use) Budget {
	b := Budget{pool: p, use: use, rules: table[use].rules}
	if p != nil {
		b.Size = p.plan.Budgets[use]
	}
	return b
}

// Free returns the memory that no budget has borrowed. It is negative while the pool is overdrawn.
func (p *Pool) Free() int { return int(p.free.Load()) }

// Borrowed returns what the budgets of a use have borrowed.
func (p *Pool) Borrowed(use Use) int { return int(p.borrowed[use].Load()) }

// Exhausted reports whether the pool is overdrawn by more than its overdraft.
func (p *Pool) Exhausted() bool {
	return p != nil && p.Free() < 0 && p.Free() < p.floor(adminOverdraft)
}

// floor returns the lowest that a reservation may take Free. State and connections alone never use up the
// overdraft, because an operator needs it to delete topics from a node that has too many.
func (p *Pool) floor(overdraft eighths) int {
	if overdraft == noOverdraft {
		return 0
	}
	return min(0, p.plan.Pool-p.Borrowed(State)-p.Borrowed(Connections)) - overdraft.of(p.plan.Overdraft)
}

// lend takes bytes from the pool, unless that needs more of the overdraft than is allowed.
func (p *Pool) lend(use Use, bytes int, overdraft eighths) bool {
	for floor := p.floor(overdraft); ; {
		free := p.Free()
		if free-bytes < floor {
			return false
		}
		if p.free.CompareAndSwap(int64(free), int64(free-bytes)) {
			p.borrowed[use].Add(int64(bytes))
			return true
		}
	}
}

// charge takes bytes from the pool in any case. A negative amount repays it.
func (p *Pool) charge(use Use, bytes int) {
	p.borrowed[use].Add(int64(bytes))
	p.free.Add(int64(-bytes))
}

// AddListable records a change in the memory of the state that clients can list, such as partitions and groups.
func (p *Pool) AddListable(bytes int) {
	if p != nil {
		p.listable.Add(int64(bytes))
	}
}

// ListingBytes estimates the memory for a response that lists all of that state. A request reserves it before
// the size of its response is known.
func (p *Pool) ListingBytes() int {
	if p == nil {
		return 0
	}
	return int(p.listable.Load() / 16)
}
