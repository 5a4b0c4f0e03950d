package world

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/core/memory"
	"github.com/pulsemq/pulsemq/ring/arena"
	"github.com/pulsemq/pulsemq/shard/loop"
)

// The arenas of a Plan have the minimum size, so a run with Pressure adds memory that they can give up.
const (
	ingestYield = 2 * core.SlabClassBytesMax // for each reactor and shard
	localYield  = core.SlabClassBytesMax     // for each shard

	// LendableBytes is what a node's state borrows from the arenas. Only a shortfall of the heap takes more.
	LendableBytes = ingestYield
)

// simulatedHeap stands in for a process's heap. Its live size is what the budgets and ledgers have borrowed.
type simulatedHeap struct {
	samples    memory.HeapSamples
	checkAt    int64
	arenasLent int64 // at the last tick
}

// planHeap lets the next process's arenas lend memory to its heap.
func (n *Node) planHeap(plan *core.MemoryPlan, o *loop.StepOptions) {
	n.heap = simulatedHeap{}
	plan.Heap, plan.StateInPool, plan.IngestLendable = plan.Pool, stateBytes/2, LendableBytes
	o.IngestYield, o.LocalYield = ingestYield, localYield
}

// checkHeap samples the heap when that is due, as cmd/pulsemq does.
func (n *Node) checkHeap() {
	if n.pool == nil {
		return
	}
	h := &n.heap
	if lent := n.ArenasLent(); lent != h.arenasLent {
		if n.World.Note("arenas lend", int64(n.ID), lent); lent > h.arenasLent {
			n.World.Count(CountShrunkArenas)
		}
		h.arenasLent = lent
	}
	if now := n.Monotonic(); now >= h.checkAt {
		// Like HeapMax, this includes the arenas' loan and excludes the memory of tiered storage.
		h.samples.Add(n.state.HeapMax()-n.pool.Free(), 0)
		h.checkAt = now + int64(n.state.CheckHeap(h.samples, n.Step.Memory().ResidentBytes).NextCheck)
	}
}

// HeapShortfall returns what the heap lacked at its last check.
func (n *Node) HeapShortfall() int64 { return n.state.Shortfall.Load() }

// ArenasLent returns the memory that a running node's arenas for incoming batches have given up.
func (n *Node) ArenasLent() (bytes int64) {
	for _, links := range n.Step.Links {
		bytes += links[0].Arena.(*arena.Share).Lent() // a reactor's shards share one arena
	}
	return bytes
}
