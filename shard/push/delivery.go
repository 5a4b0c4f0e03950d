package push

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Delivery is one push: a read followed by a response.
type Delivery struct {
	Read     segment.Read
	Reserved int64 // memory reserved for the read, and then what its result pins
}

// Reset empties a delivery but keeps the capacity of its slices.
func (d *Delivery) Reset() {
	*d = Delivery{Read: segment.Read{Slices: d.Read.Slices[:0], Slabs: d.Read.Slabs[:0]}}
}

// ReadRange describes the part of a partition that a delivery reads.
type ReadRange struct {
	Offset  core.Offset
	Bytes   int64
	Records int
}

// Reserve takes a delivery's credit and memory, and sets up its read.
func (s *Subscription[S]) Reserve(d *Delivery, p *port.Partition, want ReadRange, credit int64,
	owner segment.ReadOwner) {
	s.Credit -= credit
	s.inFlight++
	d.Reserved = s.Shard.ReserveRead(s.Client, want.Bytes)
	d.Read.Offset, d.Read.Limit = want.Offset, p.StableOffset()
	d.Read.BytesMax, d.Read.RecordsMax, d.Read.Owner = int(want.Bytes), want.Records, owner
}

// AdjustReservation replaces a delivery's memory reservation with what its result pins.
func (s *Subscription[S]) AdjustReservation(d *Delivery, bytes int64) {
	s.Shard.AdjustMemory(s.Client, bytes, d.Reserved)
	d.Reserved = bytes
}

// Delivered ends a delivery and releases its memory.
func (s *Subscription[S]) Delivered(held int64) {
	s.inFlight--
	s.kind.Resume()
	s.Shard.ReleaseMemory(s.Client, held)
}
