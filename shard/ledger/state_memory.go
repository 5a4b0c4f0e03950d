package ledger

import (
	"sync/atomic"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
)

// StateMemory is the memory for the state of all of a node's shards. It is safe for concurrent use.
type StateMemory struct {
	plan   *core.MemoryPlan
	shards int
	heap   *memory.Pool // the node's pool, which pays for state together with the reactors' arenas
	shared *memory.Pool // the part of plan.State that is guaranteed to no kind

	lent    atomic.Int64 // by the reactors' arenas
	tiering atomic.Int64 // charged for tiered storage

	// deficits says how much less free memory each of the other nodes had at its last announcement.
	deficits    atomic.Pointer[map[core.NodeID]int]
	wanted      atomic.Int64 // the largest request that this node has rejected since the last call of TakeWanted
	peersWanted atomic.Int64 // the same for the other nodes

	// Shortfall is how much more than HeapMax the heap needed when it was last measured. The arenas make up for it.
	Shortfall atomic.Int64
}

// NewStateMemory returns the memory for state that a plan provides.
func NewStateMemory(plan *core.MemoryPlan, shards int, heap *memory.Pool) *StateMemory {
	shared := memory.NewPool(memory.Plan{Pool: plan.State - int(admittedKinds)*(plan.State/memory.StateKindShare)})
	return &StateMemory{plan: plan, shards: shards, heap: heap, shared: shared}
}

// Lent returns the memory that the reactors' arenas must do without, because state uses it.
func (n *StateMemory) Lent() int64 { return n.lent.Load() }

// HeapMax returns the limit for the garbage collector. Tiered storage has its memory outside the heap.
func (n *StateMemory) HeapMax() int { return n.plan.Heap + int(n.lent.Load()-n.tiering.Load()) }

// CheckHeap decides how much memory the heap gets, and passes the shortfall on to the arenas.
func (n *StateMemory) CheckHeap(samples memory.HeapSamples, arenasResident int64) memory.Headroom {
	h := n.plan.Split().Headroom(samples, n.HeapMax(), int(arenasResident))
	n.Shortfall.Store(int64(h.Shortfall))
	return h
}

// Free returns the memory that any kind could still use. It is negative while the node has too much state.
func (n *StateMemory) Free() int { return n.shared.Free() }

// PoolExhausted reports whether other budgets have left the pool no room for new state.
func (n *StateMemory) PoolExhausted() bool { return n.heap.StateRoom(0) < 0 }

// Announced returns the free memory to report to the other nodes.
func (n *StateMemory) Announced() int {
	if n.PoolExhausted() {
		return min(0, n.Free())
	}
	return n.Free()
}

// TakeWanted returns the size of the largest request that was rejected since the last call.
func (n *StateMemory) TakeWanted() int { return int(n.wanted.Swap(0)) }

// YieldToPeers makes the ledgers respect the other nodes' memory, and evict enough for a request that another node
// has rejected. Only the first shard may call it, and it must not modify the map afterward.
func (n *StateMemory) YieldToPeers(deficits map[core.NodeID]int, wanted int) {
	n.deficits.Store(&deficits)
	n.peersWanted.Store(int64(wanted))
}

// deficit returns how much of this node's free memory another node lacks. The other node counts as full at worst,
// because passing an excess on would stop existing groups.
func (n *StateMemory) deficit(node core.NodeID) (bytes int, known bool) {
	if deficits := n.deficits.Load(); deficits != nil {
		bytes, known = (*deficits)[node]
	}
	return min(bytes, max(0, n.Free())), known
}

// PoolSlabs is a core.SlabSource for the rare slab that doesn't fit in its arena. The slab is on the heap, and
// is charged to the node's pool until it is released.
type PoolSlabs struct {
	budget memory.Budget
}

// Get returns a slab even if that overdraws the pool, which makes the other budgets give way.
func (p *PoolSlabs) Get(n int) *core.Slab {
	slab := core.HeapSlabs{}.Get(n)
	if slab != nil {
		slab.ReturnTo(p)
		p.budget.Set(p.budget.Used() + len(slab.Bytes))
	}
	return slab
}

// Put implements core.SlabAllocator.
func (p *PoolSlabs) Put(slab *core.Slab) {
	core.HeapSlabs{}.Put(slab)
	p.budget.Set(p.budget.Used() - len(slab.Bytes))
}
