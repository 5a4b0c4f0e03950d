package port

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
)

// AppendOptions modifies Partition.Append.
type AppendOptions struct {
	// Reserve makes the log accept the batch even when the disk is full.
	Reserve bool
	// Heap copies the batch to the heap instead of the shard's memory, which may be exhausted.
	Heap bool
	// Append, if set, is called with the copy instead of Replica.Append.
	Append func(proto.Batch, *segment.Entry) (core.Offset, error)
}

// Append appends a copy of a batch that the broker has built, and returns its base offset. The
// batch is always fsynced, regardless of the topic's durability.
func (p *Partition) Append(batch proto.Batch, o AppendOptions) (base core.Offset, err error) {
	s := p.Shard
	slabs := s.Ports.Slabs
	if o.Heap {
		slabs = &s.heapSlabs
	}
	room := core.BatchRoomBytes + len(batch) + core.DiskAlignment // padding follows the batch
	slab := slabs.Get(room)
	if slab == nil {
		if slab = s.store.ReclaimSlab(room); slab == nil {
			return 0, ErrOverloadedTotal
		}
	}
	stored := proto.Batch(slab.Bytes[core.BatchRoomBytes:][:len(batch)])
	copy(stored, batch)
	s.Entry = segment.Entry{Slab: slab, Start: core.BatchRoomBytes, Bytes: uint32(len(stored)),
		Span: uint32(stored.LastOffsetDelta() + 1), MaxTimestamp: stored.MaxTimestamp(),
		RecordsCRC: stored.RecordsCRC(), Level: core.DurabilitySync, AppendTime: s.Stamp,
		Reserve: o.Reserve}
	if o.Append != nil {
		base, err = o.Append(stored, &s.Entry)
	} else {
		base, err = p.Replica.Append(stored, &s.Entry)
	}
	if err != nil {
		slab.Release()
	}
	return base, err
}

// heapSlabs allocates slabs on the heap. It keeps one for small batches, such as a transaction marker's, whose
// slab is released as soon as the log has copied them.
type heapSlabs struct{ spare *core.Slab }

const spareSlabBytes = 2 * core.DiskAlignment

func (h *heapSlabs) Get(n int) *core.Slab {
	if n > spareSlabBytes {
		return core.HeapSlabs{}.Get(n)
	}
	if slab := h.spare; slab != nil {
		h.spare = nil
		return slab.Issue()
	}
	slab := core.HeapSlabs{}.Get(spareSlabBytes)
	slab.ReturnTo(h)
	return slab
}

func (h *heapSlabs) Put(slab *core.Slab) { h.spare = slab }
