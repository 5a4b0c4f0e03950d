package netio

import (
	"cmp"
	"slices"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/ring/arena"
)

// partialGraceTicks is how long a batch may take to arrive before it counts as slow. It is measured
// in ticks, so that a stall of the process or the reactor counts as one tick. Reactor.Uptime would
// not do: it includes short stalls, and excludes a long one only after the next tick.
const partialGraceTicks = int64(time.Second / tickInterval)

// partialBatches lists the batches for one shard that have only partly arrived. Each holds a slab
// of its full size for as long as its client takes, so slow clients could fill the arena.
type partialBatches struct {
	list       []*Ingest // in no order
	bytes      int       // of their slabs
	candidates []*Ingest // scratch space for preempt
	// preempt does nothing until Reactor.ticks reaches retryTick, or modestRetryTick for a principal that
	// has few partial batches.
	retryTick, modestRetryTick int64
}

func (p *partialBatches) add(in *Ingest) {
	p.list = append(p.list, in)
	p.bytes += len(in.slab.Bytes)
	in.position = len(p.list)
	if in.sender = in.conn.Principal; in.sender.identity != nil {
		in.sender.partialBytes += len(in.slab.Bytes)
	}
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
	if in.sender.identity != nil {
		in.sender.partialBytes -= len(in.slab.Bytes)
	}
}

// slow reports whether a partial batch has used up its grace time. A paused connection is waiting
// for the broker, so the grace time starts again when reading resumes.
func (in *Ingest) slow() bool {
	c := in.conn
	return !c.paused && c.reactor.ticks-max(in.begunTick, c.resumedTick) > partialGraceTicks
}

// preempt gets a slab of n bytes from a full arena by dropping slow batches. If that doesn't free
// enough memory, it returns nil and doesn't search again until the next tick, so that rejections
// stay cheap. A dropped batch is rejected with OVERLOADED when its next bytes arrive.
//
// The slow batch with the fewest bytes received goes first. If that isn't enough, the slow ones in
// its arena block follow, because a block can serve another size only when it is empty. The one with
// the most bytes received is never dropped, and preempt stops when the remaining slow batches fit in
// Settings.PartialBytesKept. Slow clients therefore make progress even while the arena stays full.
//
// A principal could keep the arena full with new batches, which are never slow. Its batches therefore
// get no grace time if it has several times as much as the principal that needs the slab.
func (r *Reactor) preempt(shard core.ShardID, n int, sender *Principal) (slab *core.Slab) {
	p, kept := &r.partial[shard], r.settings.PartialBytesKept
	retryTick, modest := &p.retryTick, sender.identity != nil && sender.partialBytes <= p.bytes/8
	if modest {
		retryTick = &p.modestRetryTick
	}
	if p.bytes <= kept || r.ticks < *retryTick {
		return nil
	}
	defer func() {
		clear(p.candidates)
		if slab == nil {
			*retryTick = r.ticks + 1
		}
	}()
	excess := -kept
	p.candidates = p.candidates[:0]
	for _, in := range p.list {
		if in.slow() || modest && in.sender.partialBytes > p.bytes/2 {
			p.candidates = append(p.candidates, in)
			excess += len(in.slab.Bytes)
		}
	}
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
			r.Stats.SlabsRejected++
			if slab = r.links[shard].Arena.Get(n); slab != nil || excess <= 0 {
				return slab
			}
		}
	}
	return nil
}
