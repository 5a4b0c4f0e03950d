package netio

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/arena"
)

// partialGraceTime is how long a partial batch is safe from other partial batches. Every large
// batch is partial for a moment, because it takes several reads.
const partialGraceTime = int64(time.Second)

// partialBatches lists the batches for one shard that have only partly arrived. Each holds a slab
// of its full size for as long as its client takes, so slow clients could fill the arena.
type partialBatches struct {
	list       []*Ingest // in no order
	bytes      int       // of their slabs
	candidates []*Ingest // scratch space for preempt
}

func (p *partialBatches) add(in *Ingest) {
	p.list = append(p.list, in)
	p.bytes += len(in.slab.Bytes)
	in.position = len(p.list)
}

// remove takes a batch off the list, if it is on it.
func (p *partialBatches) remove(in *Ingest) {
	if in.position == 0 {
		return
	}
	last := len(p.list) - 1
	moved := p.list[last]
	p.list[in.position-1], moved.position = moved, in.position
	p.list[last], in.position = nil, 0
	p.list = p.list[:last]
	p.bytes -= len(in.slab.Bytes)
}

// preempt gets a slab of n bytes from a full arena by dropping partial batches that are at least
// minAge nanoseconds old. It returns nil if that doesn't free enough memory. A dropped batch is
// rejected with OVERLOADED when its next bytes arrive.
//
// The batch with the fewest bytes received goes first. If that isn't enough, the others in its arena
// block follow, because a block can serve another size only when it is empty. The batch with the
// most bytes received is never dropped, and preempt stops when the rest fit in
// Settings.PartialBytesKept. Slow clients therefore make progress even while the arena stays full.
func (r *Reactor) preempt(shard core.ShardID, n int, minAge int64) *core.Slab {
	p, kept := &r.partial[shard], r.settings.PartialBytesKept
	if p.bytes <= kept {
		return nil
	}
	excess := -kept
	p.candidates = p.candidates[:0]
	for _, in := range p.list {
		// A paused connection is waiting for the broker, so its client is not the slow one.
		if r.uptime-in.begun >= minAge && !in.conn.paused {
			p.candidates = append(p.candidates, in)
			excess += len(in.slab.Bytes)
		}
	}
	defer clear(p.candidates)
	if excess <= 0 {
		return nil
	}
	r.makeRoom() // so that cached batches make room for the next one
	slices.SortFunc(p.candidates, func(a, b *Ingest) int { return cmp.Compare(a.received, b.received) })
	victims := p.candidates[:len(p.candidates)-1]
	for i, first := range victims {
		if first.slab == nil { // dropped with an earlier block
			continue
		}
		block := arena.BlockOf(first.slab)
		for _, in := range victims[i:] {
			if in.slab == nil || arena.BlockOf(in.slab) != block {
				continue
			}
			excess -= len(in.slab.Bytes)
			in.Drop()
			r.Stats.SlabsRefused++
			if slab := r.links[shard].Arena.Get(n); slab != nil || excess <= 0 {
				return slab
			}
		}
	}
	return nil
}
