package port

import (
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
)

// StateMemory is the memory for the state of all of a node's shards. It is safe for concurrent use.
type StateMemory struct {
	plan   *core.MemoryPlan
	shards int
	heap   *core.MemoryPool // the node's pool, which pays for state together with the reactors' arenas
	shared *core.MemoryPool // the part of plan.State that is guaranteed to no kind

	lent    atomic.Int64 // by the reactors' arenas
	tiering atomic.Int64 // charged for tiered storage

	// Shortfall is how much more than HeapMax the heap needed when it was last measured. The shards' own arenas
	// make up for it.
	Shortfall atomic.Int64
}

// guaranteedShare is the fraction of the memory for state that each kind is guaranteed.
const guaranteedShare = 64

// NewStateMemory returns the memory for state that a plan provides.
func NewStateMemory(plan *core.MemoryPlan, shards int, heap *core.MemoryPool) *StateMemory {
	return &StateMemory{plan: plan, shards: shards, heap: heap,
		shared: core.NewMemoryPool(plan.State - int(admittedKinds)*(plan.State/guaranteedShare))}
}

// Lent returns the memory that the reactors' arenas must do without, because state uses it.
func (n *StateMemory) Lent() int64 { return n.lent.Load() }

// HeapMax returns the limit for the garbage collector. Tiered storage has its memory outside the heap.
func (n *StateMemory) HeapMax() int { return n.plan.Heap + int(n.lent.Load()-n.tiering.Load()) }

// free returns the memory that any kind can still use.
func (n *StateMemory) free() int {
	probe := n.shared.Loan(0)
	return probe.Limit()
}

// PoolSlabs is a core.SlabSource for the rare slab that doesn't fit in its arena. The slab is on the heap, and
// is charged to the node's pool until it is released.
type PoolSlabs struct {
	loan  core.Loan
	bytes int
}

// Get returns a slab even if that overdraws the pool, which makes the other budgets give way.
func (p *PoolSlabs) Get(n int) *core.Slab {
	slab := core.HeapSlabs{}.Get(n)
	if slab != nil {
		slab.ReturnTo(p)
		p.bytes += len(slab.Bytes)
		p.loan.Use(p.bytes)
	}
	return slab
}

// Put implements core.SlabAllocator.
func (p *PoolSlabs) Put(slab *core.Slab) {
	core.HeapSlabs{}.Put(slab)
	p.bytes -= len(slab.Bytes)
	p.loan.Use(p.bytes)
}
