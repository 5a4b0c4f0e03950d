package memory

import "sync/atomic"

// Pool is the part of the heap that all budgets borrow from when they need more than their guaranteed
// amount. It is safe for concurrent use, and never blocks. The budgets of a nil pool are unlimited.
type Pool struct {
	free      atomic.Int64
	overdrawn atomic.Int64 // lent from the overdraft, and not repaid yet
	lateState atomic.Int64 // the growth of state since there was no more room for new state
	borrowed  [Uses]atomic.Int64
	listable  atomic.Int64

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

// StateRoom returns how much more state the pool can pay for. New state takes its memory even if other budgets have
// borrowed it, until the pool is short by Plan.StateShortage. Existing state can then still grow by its own overdraft,
// whatever else has been charged to the pool.
func (p *Pool) StateRoom(overdraft int) int {
	if p == nil {
		return unlimited
	}
	room := p.plan.StateShortage - p.shortage()
	if overdraft == 0 {
		return room
	}
	return max(room, -int(p.lateState.Load())) + overdraft
}

// shortage returns how far the pool is below zero. It ignores state and connections that exceed the pool on their own,
// as after a restart with a lower limit.
func (p *Pool) shortage() int {
	return min(0, p.plan.Pool-p.Borrowed(State)-p.Borrowed(Connections)) - p.Free()
}

// overdraftLeft returns what remains of a part of the overdraft. Memory that can't be rejected doesn't use it up,
// because an operator needs it to repair a node that has too much state or too many clients.
func (p *Pool) overdraftLeft(part eighths) int {
	return part.of(p.plan.Overdraft) - min(int(p.overdrawn.Load()), max(0, -p.Free()))
}

// lend takes bytes from the pool, unless that needs more of the overdraft than is allowed. It returns how much
// came from the overdraft.
func (p *Pool) lend(use Use, bytes int, overdraft eighths) (overdrawn int, ok bool) {
	for {
		free := p.Free()
		if overdrawn = max(0, bytes-max(0, free)); overdrawn > 0 && overdrawn > p.overdraftLeft(overdraft) {
			return 0, false
		}
		p.overdrawn.Add(int64(overdrawn)) // first, so that a thread that sees the new Free also sees this
		if p.free.CompareAndSwap(int64(free), int64(free-bytes)) {
			p.borrowed[use].Add(int64(bytes))
			return overdrawn, true
		}
		p.overdrawn.Add(int64(-overdrawn))
	}
}

// charge takes bytes from the pool in any case. A negative amount repays it.
func (p *Pool) charge(use Use, bytes int) {
	if use == State && p.StateRoom(0) < 0 {
		p.lateState.Add(max(int64(bytes), -p.lateState.Load()))
	} else if use == State && p.lateState.Load() != 0 {
		p.lateState.Store(0)
	}
	p.borrowed[use].Add(int64(bytes))
	p.free.Add(int64(-bytes))
}

// AddListable records a change in the memory of the state that clients can list, such as partitions and groups.
func (p *Pool) AddListable(bytes int) {
	if p != nil {
		p.listable.Add(int64(bytes))
	}
}

// listingShare gives the size of a listing, as a part of the state that it lists.
const listingShare = 16

// ListingBytes estimates the memory for a response that lists all of that state. A request reserves it before
// the size of its response is known.
func (p *Pool) ListingBytes() int {
	if p == nil {
		return 0
	}
	return int(p.listable.Load() / listingShare)
}
