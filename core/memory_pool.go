package core

import (
	"math"
	"sync"
	"sync/atomic"
)

// MemoryPool is the part of the heap that all budgets borrow from when they need more than their
// guaranteed amount. It is safe for concurrent use. A nil pool is unlimited.
type MemoryPool struct {
	free atomic.Int64
	_    [56]byte // keeps other data out of its cache line

	listable atomic.Int64
}

// NewMemoryPool returns a pool of the given size.
func NewMemoryPool(bytes int) *MemoryPool {
	p := new(MemoryPool)
	p.free.Store(int64(bytes))
	return p
}

// Free returns the memory that no budget has borrowed. It is negative while the pool is overdrawn.
func (p *MemoryPool) Free() int { return int(p.free.Load()) }

// AddListable records a change in the memory of the state that clients can list, such as partitions and groups.
func (p *MemoryPool) AddListable(bytes int) {
	if p != nil {
		p.listable.Add(int64(bytes))
	}
}

// ListingBytes estimates the memory for a response that lists all of that state. A request reserves it before
// the size of its response is known.
func (p *MemoryPool) ListingBytes() int {
	if p == nil {
		return 0
	}
	return int(p.listable.Load() / 16)
}

// Loan returns an empty loan for a budget that is guaranteed the given number of bytes.
func (p *MemoryPool) Loan(guaranteed int) Loan { return Loan{pool: p, guaranteed: guaranteed} }

// Loan tracks how much one budget has borrowed from a pool. It never blocks, and is not safe for
// concurrent use. The zero value is unlimited.
type Loan struct {
	pool                 *MemoryPool
	guaranteed, borrowed int
}

// Limit returns the most that the budget could use now, including what it already uses. While
// the pool is overdrawn, that can be less than it uses, and a budget that can free memory should.
func (l *Loan) Limit() int {
	if l.pool == nil {
		return math.MaxInt / 4
	}
	return l.guaranteed + max(0, l.borrowed+int(l.pool.free.Load()))
}

// Use records the budget's total use, even if the pool has no room for it. Other budgets then can't
// borrow until the pool has been repaid.
//
// It borrows a little more than it needs, so that small changes don't write to the shared counter.
func (l *Loan) Use(bytes int) {
	needed, spare := max(0, bytes-l.guaranteed), 0
	if needed > 0 {
		spare = l.guaranteed / 32
	}
	if l.pool != nil && (l.borrowed < needed || l.borrowed > needed+2*spare) {
		l.pool.free.Add(int64(l.borrowed - needed - spare))
		l.borrowed = needed + spare
	}
}

// Fit is like Use, but returns false and changes nothing if the pool has no room.
func (l *Loan) Fit(bytes int) bool {
	more := int64(bytes - l.guaranteed - l.borrowed)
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

// DecompressBudget gives workers memory for decompressing a batch, whose size is unknown until it has been
// decompressed. It is safe for concurrent use. A nil DecompressBudget always allows
// DecompressedBytesMax.
type DecompressBudget struct {
	max int

	mu   sync.Mutex
	loan Loan
	used int
}

// decompressBytesFirst is the limit for the first attempt, which is enough for most batches.
const decompressBytesFirst = 1 << 20

// NewDecompressBudget returns a DecompressBudget that stays within b.
func NewDecompressBudget(b MemoryBudget, pool *MemoryPool) *DecompressBudget {
	return &DecompressBudget{max: min(b.Max, DecompressedBytesMax), loan: pool.Loan(b.Guaranteed)}
}

// Run calls decompress with a growing limit for as long as it reports that the batch is too
// large, up to the budget's maximum. It returns false if it had to stop earlier because the memory is
// in use.
func (e *DecompressBudget) Run(decompress func(bytesMax int) (tooLarge bool)) bool {
	if e == nil {
		decompress(DecompressedBytesMax)
		return true
	}
	for limit := e.take(0); limit > 0; limit = e.take(limit) {
		tooLarge := decompress(limit)
		if e.release(limit); !tooLarge || limit >= e.max {
			return true
		}
	}
	return false
}

// take reserves memory for the next attempt and returns its size, which is up to four times that of
// the previous one. It returns 0 if no more than the previous size is free.
func (e *DecompressBudget) take(previous int) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	bytes := decompressBytesFirst // always granted, because the number of workers bounds first attempts
	if previous > 0 {
		bytes = min(4*previous, e.max, e.loan.Limit()-e.used)
	}
	if bytes <= previous {
		return 0
	}
	e.used += bytes
	e.loan.Use(e.used)
	return bytes
}

func (e *DecompressBudget) release(bytes int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.used -= bytes
	e.loan.Use(e.used)
}
