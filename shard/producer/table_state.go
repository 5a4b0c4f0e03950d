package producer

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/shard/port"
)

// reset forgets everything.
func (t *Table) reset() { *t = Table{expiry: t.expiry, Runs: t.Runs, Shard: t.Shard} }

// stateVersion is the version of the snapshot's layout:
//
//	version u16 | producers u32 | longest idle first:
//	    id i64 | appended i64 | epoch i16 | batches u8 | (sequence u32, span u32, offset u64)...
//
// The overflow may follow (overflow_state.go).
const stateVersion = 1

const (
	storedProducerBytes = 8 + 8 + 2 + 1
	storedBatchBytes    = 4 + 4 + 8
)

// AppendState appends the table to b; nothing when it is empty.
func (t *Table) AppendState(b []byte) []byte {
	if t.Len() == 0 {
		return b
	}
	b = binary.BigEndian.AppendUint16(b, stateVersion)
	b = binary.BigEndian.AppendUint32(b, uint32(len(t.byID)))
	// Growing the buffer step by step would take longer than the encoding.
	b = slices.Grow(b, len(t.byID)*(storedProducerBytes+core.ProducerBatchesRemembered*storedBatchBytes))
	for p := t.oldest; p != nil; p = p.next {
		b = binary.BigEndian.AppendUint64(b, uint64(p.id))
		b = binary.BigEndian.AppendUint64(b, uint64(p.appended))
		b = binary.BigEndian.AppendUint16(b, uint16(p.epoch))
		b = append(b, p.count)
		for _, batch := range p.batches[:p.count] {
			b = binary.BigEndian.AppendUint32(b, uint32(batch.sequence))
			b = binary.BigEndian.AppendUint32(b, uint32(batch.span))
			b = binary.BigEndian.AppendUint64(b, uint64(batch.offset))
		}
	}
	if t.overflow != nil {
		b = t.overflow.append(b)
	}
	return b
}

// Restore replaces the table with the output of AppendState. After an error, the table is empty.
func (t *Table) Restore(state []byte) error {
	t.reset()
	if len(state) == 0 {
		return nil
	}
	if len(state) < 6 || binary.BigEndian.Uint16(state) != stateVersion {
		return fmt.Errorf("producer state of %d bytes: unsupported format; this build reads version %d",
			len(state), stateVersion)
	}
	d := core.Decoder{Rest: state[2:]}
	count := d.U32()
	for range count {
		p := &producer{id: core.ProducerID(d.U64()), appended: int64(d.U64()), epoch: int16(d.U16()), count: d.U8()}
		if d.Failed {
			t.reset()
			return fmt.Errorf("producer state of %d bytes is truncated", len(state))
		}
		if p.count < 1 || int(p.count) > core.ProducerBatchesRemembered ||
			len(d.Rest) < int(p.count)*storedBatchBytes ||
			t.byID[p.id] != nil || len(t.byID) == core.ProducersPerPartitionMax {
			t.reset()
			return fmt.Errorf("producer state of %d bytes: producer %d is malformed", len(state),
				p.id)
		}
		if t.byID == nil {
			t.byID = make(map[core.ProducerID]*producer, count)
		}
		for i := range p.count {
			p.batches[i] = producerBatch{sequence: int32(d.U32()), span: int32(d.U32()), offset: core.Offset(d.U64())}
		}
		t.byID[p.id] = p
		t.link(p)
	}
	if trailing := len(d.Rest); trailing > 0 && !t.restoreOverflow(&d) {
		t.reset()
		return fmt.Errorf("producer state of %d bytes: %d unexpected trailing bytes", len(state), trailing)
	}
	return nil
}

// CopyFrom implements port.Copier, so that a new leader continues to measure the producers' idle times.
func (t *Table) CopyFrom(committed port.Part) {
	t.overflow = committed.(*Table).overflow.clone()
	for p, from := t.oldest, committed.(*Table).oldest; p != nil; p, from = p.next, from.next {
		p.seen = from.seen
	}
}
