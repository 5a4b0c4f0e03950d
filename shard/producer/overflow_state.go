package producer

import (
	"encoding/binary"
	"math"

	"github.com/pulsemq/pulsemq/core"
)

// From core.LevelIntegrity on, an overflow may follow the table in its snapshot. Its numbers are uvarints, except for
// the clock:
//
//	clock u32 | to the end, the clients' producers and then the broker's, each oldest first:
//	    id | overflowed at | epoch | batches | (sequence, span, offset)...

// overflowedBytesMax is the maximum size of a producer in that layout.
const overflowedBytesMax = 10 + 5 + 3 + 1 + core.ProducerBatchesRemembered*(5+5+10)

func (p *producer) appendOverflowed(b []byte) []byte {
	for _, n := range [...]uint64{uint64(p.id), uint64(p.overflowedAt), uint64(uint16(p.epoch)), uint64(p.count)} {
		b = binary.AppendUvarint(b, n)
	}
	for _, batch := range p.batches[:p.count] {
		for _, n := range [...]uint64{uint64(uint32(batch.sequence)), uint64(uint32(batch.span)), uint64(batch.offset)} {
			b = binary.AppendUvarint(b, n)
		}
	}
	return b
}

func (p *producer) overflowBytes() int {
	var buffer [overflowedBytesMax]byte
	return len(p.appendOverflowed(buffer[:0]))
}

// all iterates over the producers in the order of a snapshot.
func (o *overflow) all(yield func(*producer) bool) {
	for _, p := range [...]*producer{o.clients.oldest, o.broker.oldest} {
		for ; p != nil; p = p.next {
			if !yield(p) {
				return
			}
		}
	}
}

func (o *overflow) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, o.clock)
	for p := range o.all {
		b = p.appendOverflowed(b)
	}
	return b
}

func (o *overflow) clone() *overflow {
	if o == nil {
		return nil
	}
	c := &overflow{byID: make(map[core.ProducerID]*producer, len(o.byID)), clock: o.clock}
	for p := range o.all {
		c.insert(new(*p))
	}
	return c
}

// restoreOverflow reads the rest of a snapshot, and reports whether it is a valid overflow.
func (t *Table) restoreOverflow(d *core.Decoder) bool {
	o := &overflow{byID: map[core.ProducerID]*producer{}, clock: d.U32()}
	t.overflow = o
	d.Require(len(d.Rest) > 0 && len(d.Rest) <= overflowBytesMax)
	number := func(limit uint64) uint64 {
		n, size := binary.Uvarint(d.Rest)
		canonical := size == 1 || size > 1 && d.Rest[size-1] != 0
		if !d.Require(canonical && n <= limit) {
			return 0
		}
		d.Take(size)
		return n
	}
	for len(d.Rest) > 0 && !d.Failed {
		p := &producer{id: core.ProducerID(number(math.MaxUint64)), overflowedAt: uint32(number(uint64(o.clock))),
			epoch: int16(number(math.MaxUint16)), count: uint8(number(core.ProducerBatchesRemembered))}
		for i := range p.count {
			p.batches[i] = producerBatch{sequence: int32(number(math.MaxUint32)), span: int32(number(math.MaxUint32)),
				offset: core.Offset(number(math.MaxUint64))}
		}
		inOrder := o.broker.oldest == nil || p.id >= core.DeadLetterProducerMin
		if d.Require(p.count > 0 && inOrder && !t.Has(p.id)) {
			t.noteSeen(p)
			o.insert(p)
		}
	}
	return !d.Failed
}
