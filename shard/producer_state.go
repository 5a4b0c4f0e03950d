package shard

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule"
	"github.com/pulsemq/pulsemq/shard/transaction/intent"
)

// producerTable is the port.Part for idempotent producers. It is derived entirely from the log's
// batches and frame append times, so every replay and replica builds the same table.
//
// Invariants: byID and the list from oldest to newest hold the same producers. The list is ordered
// by last append. There are at most core.ProducersPerPartitionMax producers.
type producerTable struct {
	byID           map[core.ProducerID]*producer // nil until the first producer
	oldest, newest *producer
	expiry         int64         // idle nanoseconds after which a producer may be evicted
	intents        *intent.State // the partition's transaction state, or nil
}

// producer is one producer's last batches in this partition.
type producer struct {
	id             core.ProducerID
	previous, next *producer

	appended int64 // append time of the newest batch, nanoseconds since the Unix epoch
	epoch    int16
	count    uint8 // batches in use; the last is the newest
	batches  [core.ProducerBatchesRemembered]producerBatch
}

// producerBatch is one batch of a producer.
type producerBatch struct {
	sequence int32 // of the first record
	span     int32 // records
	offset   core.Offset
}

// producedBatch is a batch's producer fields, copied before the store takes its memory.
type producedBatch struct {
	id       core.ProducerID
	epoch    int16
	sequence int32
	span     int32
}

func producedBatchOf(b proto.Batch) producedBatch {
	return producedBatch{core.ProducerID(b.ProducerID()), b.ProducerEpoch(), b.BaseSequence(),
		b.LastOffsetDelta() + 1}
}

func (b producerBatch) sequenceNext() int32 { return proto.SequenceAdd(b.sequence, b.span) }

// producerVerdict is the result of checking a batch's sequence.
type producerVerdict uint8

const (
	producerAppend producerVerdict = iota
	producerDuplicate
	producerReject
)

// check compares a batch that has a producer ID with what the partition remembers. For a duplicate
// it returns the offset of the original.
//
// An unknown producer must start at sequence 0, unless anySequence is set: Kafka clients continue
// after the partition has forgotten them. For those clients, a lower sequence is no evidence that
// the batch was ever stored, so only a remembered batch counts as a duplicate.
func (t *producerTable) check(b producedBatch, anySequence bool) (producerVerdict, core.Offset,
	*proto.Error) {
	id, epoch, sequence, span := b.id, b.epoch, b.sequence, b.span
	p := t.byID[id]
	if p == nil {
		if sequence != 0 && !anySequence {
			return producerReject, 0, proto.CodeUnknownProducer.Errorf(
				"producer %d is unknown to this partition and sent sequence %d instead of 0: request a new producer ID",
				id, sequence)
		}
		return producerAppend, 0, nil
	}
	if epoch < p.epoch {
		return producerReject, 0, proto.CodeInvalidProducerEpoch.Errorf(
			"producer %d is fenced: it sent epoch %d, but the current epoch is %d", id, epoch,
			p.epoch)
	}
	if epoch > p.epoch {
		if sequence != 0 {
			return producerReject, 0, proto.CodeOutOfOrderSequence.Errorf(
				"producer %d started epoch %d with sequence %d; a new epoch must start at 0", id,
				epoch,
				sequence)
		}
		return producerAppend, 0, nil
	}
	core.Assert(p.count > 0, "a tracked producer must have at least one batch")
	for i := int(p.count) - 1; i >= 0; i-- {
		if p.batches[i].sequence == sequence && p.batches[i].span == span {
			return producerDuplicate, p.batches[i].offset, nil
		}
	}
	expected := p.batches[p.count-1].sequenceNext()
	switch ahead := uint32(sequence-expected) & 0x7fffffff; { // sequences wrap around at 2^31
	case ahead == 0:
		return producerAppend, 0, nil
	case !anySequence && ahead >= 1<<30 && ahead+uint32(span) <= 1<<31: // entirely before expected
		return producerReject, 0, proto.CodeDuplicateSequence.Errorf(
			"producer %d resent sequence %d, which is older than the last %d batches that the broker tracks (the next sequence is %d)",
			id, sequence, core.ProducerBatchesRemembered, expected)
	}
	return producerReject, 0, proto.CodeOutOfOrderSequence.Errorf(
		"producer %d sent sequence %d, but %d was expected: an earlier batch was lost or rejected",
		id,
		sequence, expected)
}

// append remembers a batch that was appended at offset. now is the append time
// of its frame.
func (t *producerTable) append(b producedBatch, offset core.Offset, now int64) {
	if t.newest != nil {
		if gap := now - t.newest.appended; gap > producerGapMax || gap < -producerGapMax {
			t.shift(gap)
		}
	}
	p := t.byID[b.id]
	if p == nil {
		p = t.add(b.id, now)
	} else {
		t.unlink(p)
	}
	t.link(p)
	if b.epoch != p.epoch {
		p.epoch, p.count = b.epoch, 0
	}
	if int(p.count) == len(p.batches) {
		copy(p.batches[:], p.batches[1:])
		p.count--
	}
	p.batches[p.count] = producerBatch{b.sequence, b.span, offset}
	p.count++
	p.appended = now
}

// Replay remembers a data frame's batches.
func (t *producerTable) Replay(h *format.FrameHeader, excerpt []byte) error {
	for len(excerpt) > 0 {
		var batch proto.Batch
		if batch, _, excerpt = port.NextBatchExcerpt(excerpt); batch.ProducerID() != proto.ProducerIDNone {
			t.append(producedBatchOf(batch), core.Offset(batch.BaseOffset()), h.AppendTime)
		}
	}
	return nil
}

// Start does nothing, because the table has no timers.
func (t *producerTable) Start() {}

// Stop does nothing, because no request waits for the table.
func (t *producerTable) Stop(*proto.Error) {}

// producerGapMax is the longest gap between appends that counts as producer idle time. A longer gap
// means that the whole partition was idle or the clock jumped. Neither shows that a producer is
// gone, so its retries must still be recognized.
const producerGapMax = int64(time.Hour)

// shift moves every producer's last append time by the same amount, so that a period in which the
// partition had no appends does not count as idle time.
func (t *producerTable) shift(by int64) {
	for p := t.oldest; p != nil; p = p.next {
		p.appended += by
	}
}

// add adds a producer. It first evicts expired producers and, if the table is still full, the one
// that has been idle longest.
func (t *producerTable) add(id core.ProducerID, now int64) *producer {
	if t.byID == nil {
		t.byID = make(map[core.ProducerID]*producer)
	}
	spared := 0 // scheduler producers are kept, but may fill only half of the table
	// Producers with open runs are kept too. The limit on them matters only when a log with gaps is replayed.
	running := 0
	for t.oldest != nil && (len(t.byID) >= core.ProducersPerPartitionMax ||
		t.expiry > 0 && now-t.oldest.appended > t.expiry) {
		// Do not evict a scheduler's producer ID, because a scheduler may resend a batch after any
		// amount of downtime.
		if p := t.oldest; schedule.IsProducer(p.id) && spared < core.ProducersPerPartitionMax/2 {
			spared++
			t.unlink(p)
			t.link(p)
			p.appended = now
			continue
		}
		if p := t.oldest; p.id.Transactional() && t.intents.Active() && !t.intents.Evict(p.id) &&
			running < core.IntentsPerPartitionMax {
			running++
			t.unlink(p)
			t.link(p)
			p.appended = now
			continue
		}
		delete(t.byID, t.oldest.id)
		t.unlink(t.oldest)
	}
	p := &producer{id: id, epoch: -1}
	t.byID[id] = p
	return p
}

func (t *producerTable) link(p *producer) {
	p.previous, p.next = t.newest, nil
	if t.newest == nil {
		t.oldest = p
	} else {
		t.newest.next = p
	}
	t.newest = p
}

func (t *producerTable) unlink(p *producer) {
	if p.previous == nil {
		t.oldest = p.next
	} else {
		p.previous.next = p.next
	}
	if p.next == nil {
		t.newest = p.previous
	} else {
		p.next.previous = p.previous
	}
	p.previous, p.next = nil, nil
}

// reset forgets everything.
func (t *producerTable) reset() { *t = producerTable{expiry: t.expiry, intents: t.intents} }

// producerStateVersion is the version of the snapshot's layout:
//
//	version u16 | producers u32 | longest idle first:
//	    id i64 | appended i64 | epoch i16 | batches u8 | (sequence u32, span u32, offset u64)...
const producerStateVersion = 1

const (
	producerStateBytes      = 8 + 8 + 2 + 1
	producerStateBatchBytes = 4 + 4 + 8
)

// AppendState appends the table to b; nothing when it is empty.
func (t *producerTable) AppendState(b []byte) []byte {
	if len(t.byID) == 0 {
		return b
	}
	b = binary.BigEndian.AppendUint16(b, producerStateVersion)
	b = binary.BigEndian.AppendUint32(b, uint32(len(t.byID)))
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
	return b
}

// Restore replaces the table with the output of AppendState. After an error, the table is empty.
func (t *producerTable) Restore(state []byte) error {
	t.reset()
	if len(state) == 0 {
		return nil
	}
	if len(state) < 6 || binary.BigEndian.Uint16(state) != producerStateVersion {
		return fmt.Errorf("producer state of %d bytes: unsupported format; this build reads version %d",
			len(state), producerStateVersion)
	}
	count := binary.BigEndian.Uint32(state[2:])
	rest := state[6:]
	for range count {
		if len(rest) < producerStateBytes {
			t.reset()
			return fmt.Errorf("producer state of %d bytes is truncated", len(state))
		}
		id := core.ProducerID(binary.BigEndian.Uint64(rest))
		appended := int64(binary.BigEndian.Uint64(rest[8:]))
		epoch, batches := int16(binary.BigEndian.Uint16(rest[16:])), rest[18]
		rest = rest[producerStateBytes:]
		if batches < 1 || int(batches) > core.ProducerBatchesRemembered ||
			len(rest) < int(batches)*producerStateBatchBytes ||
			t.byID[id] != nil || len(t.byID) == core.ProducersPerPartitionMax {
			t.reset()
			return fmt.Errorf("producer state of %d bytes: producer %d is malformed", len(state),
				id)
		}
		if t.byID == nil {
			t.byID = make(map[core.ProducerID]*producer, count)
		}
		p := &producer{id: id, appended: appended, epoch: epoch, count: batches}
		for i := range p.batches[:batches] {
			p.batches[i] = producerBatch{
				sequence: int32(binary.BigEndian.Uint32(rest)),
				span:     int32(binary.BigEndian.Uint32(rest[4:])),
				offset:   core.Offset(binary.BigEndian.Uint64(rest[8:])),
			}
			rest = rest[producerStateBatchBytes:]
		}
		t.byID[id] = p
		t.link(p)
	}
	if len(rest) != 0 {
		t.reset()
		return fmt.Errorf("producer state of %d bytes: %d unexpected trailing bytes", len(state),
			len(rest))
	}
	return nil
}
