package core

import (
	"math"
	"sync"
	"sync/atomic"
)

// MemoryPool is the part of the heap that all budgets borrow from when they need more than their
// guaranteed amount. It is safe for concurrent use. A nil pool is unlimited.
type MemoryPool struct{ free atomic.Int64 }

// NewMemoryPool returns a pool of the given size.
func NewMemoryPool(bytes int) *MemoryPool {
	p := new(MemoryPool)
	p.free.Store(int64(bytes))
	return p
}

// Loan returns an empty loan for a budget that is guaranteed own bytes.
func (p *MemoryPool) Loan(own int) Loan { return Loan{pool: p, own: own} }

// Loan tracks how much one budget has borrowed from a pool. It never blocks, and is not safe for
// concurrent use. The zero value is unlimited.
type Loan struct {
	pool          *MemoryPool
	own, borrowed int
}

// Limit returns the most that the budget could use now, including what it already uses.
func (l *Loan) Limit() int {
	if l.pool == nil {
		return math.MaxInt / 4
	}
	return l.own + l.borrowed + int(max(0, l.pool.free.Load()))
}

// Use records the budget's total use, even if the pool has no room for it. Other budgets then can't
// borrow until the pool has been repaid.
func (l *Loan) Use(bytes int) {
	if more := max(0, bytes-l.own) - l.borrowed; more != 0 && l.pool != nil {
		l.pool.free.Add(-int64(more))
		l.borrowed += more
	}
}

// Fit is like Use, but returns false and changes nothing if the pool has no room.
func (l *Loan) Fit(bytes int) bool {
	more := int64(bytes - l.own - l.borrowed)
	if more <= 0 || l.pool == nil {
		l.Use(bytes)
		return true
	}
	for free := l.pool.free.Load(); free >= more; free = l.pool.free.Load() {
		if l.pool.free.CompareAndSwap(free, free-more) {
			l.borrowed += int(more)
			return true
		}
	}
	return false
}

// Expander gives workers memory for decompressing a batch, whose size is unknown until it has been
// decompressed. It is safe for concurrent use. A nil Expander always allows DecompressedBytesMax.
type Expander struct {
	max int

	mu   sync.Mutex
	loan Loan
	used int
}

// expandBytesFirst is the limit for the first attempt, which is enough for most batches.
const expandBytesFirst = 1 << 20

// NewExpander returns an Expander that stays within a budget.
func NewExpander(b MemoryBudget, pool *MemoryPool) *Expander {
	return &Expander{max: min(b.Max, DecompressedBytesMax), loan: pool.Loan(b.Own)}
}

// Expand calls decompress with a growing limit for as long as it reports that the batch is too
// large, up to the budget's maximum. It returns false if it had to stop earlier because the memory is
// in use.
func (e *Expander) Expand(decompress func(bytesMax int) (tooLarge bool)) bool {
	if e == nil {
		decompress(DecompressedBytesMax)
		return true
	}
	for limit := expandBytesFirst; ; limit = min(4*limit, e.max) {
		if !e.add(limit) {
			return false
		}
		tooLarge := decompress(limit)
		if e.add(-limit); !tooLarge || limit >= e.max {
			return true
		}
	}
}

func (e *Expander) add(bytes int) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if bytes <= expandBytesFirst { // the number of workers bounds first attempts
		e.loan.Use(e.used + bytes)
	} else if !e.loan.Fit(e.used + bytes) {
		return false
	}
	e.used += bytes
	return true
}
