package producer

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// Table is the port.Part for idempotent producers. It is derived entirely from the log's
// batches and frame append times, so every replay and replica builds the same table, except for
// the idle producers that it evicts when memory is short.
//
// Invariants: byID and the list from oldest to newest hold the same producers. The list is ordered
// by last append. It has at most core.ProducersPerPartitionMax producers, and none of them is in overflow.
type Table struct {
	byID map[core.ProducerID]*producer // nil until the first producer
	list
	overflow *overflow // nil while it would be empty
	expiry   int64     // idle nanoseconds after which a producer may be evicted
	Runs     Runs      // nil until the partition has transaction state
	Shard    *port.Shard
	evicted  int // producers that EvictMemory has deleted from byID
}

// Runs is a partition's transaction state. A run is a transaction's batches in one partition.
type Runs interface {
	// Evict is called before the table forgets a transactional producer. It returns false if the
	// producer has an open run, and must be kept.
	Evict(id core.ProducerID) bool
	// OpenFrom returns the first offset of each producer's oldest open run.
	OpenFrom() map[core.ProducerID]core.Offset
}

// NewTable returns an empty table that may evict a producer once it has been idle for expiry.
func NewTable(expiry time.Duration) Table { return Table{expiry: int64(expiry)} }

// Len returns the number of producers.
func (t *Table) Len() int { return len(t.byID) + t.overflow.len() }

// Has reports whether the table remembers a producer.
func (t *Table) Has(id core.ProducerID) bool { return t.find(id) != nil }

// find returns a producer, or nil if the table doesn't remember it.
func (t *Table) find(id core.ProducerID) *producer {
	if p := t.byID[id]; p != nil || t.overflow == nil {
		return p
	}
	return t.overflow.byID[id]
}

// producer is one producer's last batches in this partition.
type producer struct {
	id             core.ProducerID
	previous, next *producer

	appended     int64 // append time of the newest batch, nanoseconds since the Unix epoch
	seen         int64 // monotonic time at which this process learned of the newest batch
	epoch        int16
	count        uint8  // batches in use; the last is the newest
	overflowedAt uint32 // overflow.clock when the producer moved there
	batches      [core.ProducerBatchesRemembered]producerBatch
}

// producerBatch is one batch of a producer.
type producerBatch struct {
	sequence int32 // of the first record
	span     int32 // records
	offset   core.Offset
}

func (b producerBatch) sequenceNext() int32 { return proto.SequenceAdd(b.sequence, b.span) }

// Verdict is the result of checking a batch's sequence.
type Verdict uint8

const (
	Accept Verdict = iota
	Duplicate
	Reject
)

// Check compares a batch that has a producer ID with what the partition remembers. For a duplicate
// it returns the offset of the original.
//
// An unknown producer must start at sequence 0, unless anySequence is set: Kafka clients continue
// after the partition has forgotten them. For those clients, a lower sequence is no evidence that
// the batch was ever stored, so only a remembered batch counts as a duplicate.
func (t *Table) Check(b port.BatchHeader, anySequence bool) (Verdict, core.Offset,
	*proto.Error) {
	id, epoch, sequence, span := b.Producer, b.Epoch, b.Sequence, b.Span
	p := t.find(id)
	if p == nil {
		if sequence != 0 && !anySequence {
			return Reject, 0, proto.CodeUnknownProducer.Errorf(
				"producer %d is unknown to this partition and sent sequence %d instead of 0: request a new producer ID",
				id, sequence)
		}
		return Accept, 0, nil
	}
	if epoch < p.epoch {
		return Reject, 0, proto.CodeInvalidProducerEpoch.Errorf(
			"producer %d is fenced: it sent epoch %d, but the current epoch is %d", id, epoch,
			p.epoch)
	}
	if epoch > p.epoch {
		if sequence != 0 {
			return Reject, 0, proto.CodeOutOfOrderSequence.Errorf(
				"producer %d started epoch %d with sequence %d; a new epoch must start at 0", id,
				epoch,
				sequence)
		}
		return Accept, 0, nil
	}
	core.Assert(p.count > 0, "a tracked producer must have at least one batch")
	for i := int(p.count) - 1; i >= 0; i-- {
		if p.batches[i].sequence == sequence && p.batches[i].span == span {
			return Duplicate, p.batches[i].offset, nil
		}
	}
	expected := p.batches[p.count-1].sequenceNext()
	switch ahead := uint32(sequence-expected) & 0x7fffffff; { // sequences wrap around at 2^31
	case ahead == 0:
		return Accept, 0, nil
	case !anySequence && ahead >= 1<<30 && ahead+uint32(span) <= 1<<31: // entirely before expected
		return Reject, 0, proto.CodeDuplicateSequence.Errorf(
			"producer %d resent sequence %d, which is older than the last %d batches that the broker tracks (the next sequence is %d)",
			id, sequence, core.ProducerBatchesRemembered, expected)
	}
	return Reject, 0, proto.CodeOutOfOrderSequence.Errorf(
		"producer %d sent sequence %d, but %d was expected: an earlier batch was lost or rejected",
		id,
		sequence, expected)
}

// Append remembers a batch that was appended at offset. now is the append time
// of its frame.
func (t *Table) Append(b port.BatchHeader, offset core.Offset, now int64) {
	if t.overflow != nil {
		t.ageOverflow(now)
	}
	if t.newest != nil {
		if gap := now - t.newest.appended; gap > producerGapMax || gap < -producerGapMax {
			t.shift(gap)
		}
	}
	p := t.byID[b.Producer]
	if p == nil {
		p = t.add(b.Producer, now)
	} else {
		t.unlink(p)
	}
	t.link(p)
	if b.Epoch != p.epoch {
		p.epoch, p.count = b.Epoch, 0
	}
	if int(p.count) == len(p.batches) {
		copy(p.batches[:], p.batches[1:])
		p.count--
	}
	p.batches[p.count] = producerBatch{b.Sequence, b.Span, offset}
	p.count++
	p.appended = now
}

// BatchAppended remembers a batch that has a producer ID.
func (t *Table) BatchAppended(b *port.Batch) {
	if int64(b.Producer) != proto.ProducerIDNone && b.Source != port.FromMirror {
		t.Append(b.BatchHeader, b.Base, b.Stamp)
	}
}

// Replay remembers a data frame's batches.
func (t *Table) Replay(h *format.FrameHeader, excerpt []byte) error {
	for len(excerpt) > 0 {
		var batch proto.Batch
		if batch, _, excerpt = port.NextBatchExcerpt(excerpt); batch.ProducerID() != proto.ProducerIDNone {
			t.Append(port.HeaderOf(batch), core.Offset(batch.BaseOffset()), h.AppendTime)
		}
	}
	return nil
}

// Start does nothing, because the table has no timers.
func (t *Table) Start() {}

// Stop does nothing, because no request waits for the table.
func (t *Table) Stop(*proto.Error) {}

// producerGapMax is the longest gap between appends that counts as producer idle time. A longer gap
// means that the whole partition was idle or the clock jumped. Neither shows that a producer is
// gone, so its retries must still be recognized.
const producerGapMax = int64(time.Hour)

// shift moves every producer's last append time by the same amount, so that a period in which the
// partition had no appends does not count as idle time.
func (t *Table) shift(by int64) {
	for p := t.oldest; p != nil; p = p.next {
		p.appended += by
	}
}

// add adds a producer. It first evicts expired producers and, if the table is still full, the one
// that has been idle longest. That one moves to the overflow if it may still retry a batch.
func (t *Table) add(id core.ProducerID, now int64) *producer {
	if t.byID == nil {
		t.byID = make(map[core.ProducerID]*producer)
	}
	added := t.find(id)
	if added != nil {
		t.forgetOverflowed(added)
	} else {
		added = &producer{id: id, epoch: -1}
	}
	spared := 0 // scheduler producers are kept, but may fill only half of the table
	// Producers with open runs are kept too. The limit on them matters only when a log with gaps is replayed.
	running := 0
	for t.oldest != nil && (len(t.byID) >= core.ProducersPerPartitionMax ||
		t.expiry > 0 && now-t.oldest.appended > t.expiry) {
		p := t.oldest
		t.unlink(p)
		switch {
		// Do not evict a scheduler's producer ID, because a scheduler may resend a batch after any
		// amount of downtime.
		case schedule.IsProducer(p.id) && spared < core.ProducersPerPartitionMax/2:
			spared++
		case p.id.Transactional() && t.Runs != nil && !t.Runs.Evict(p.id) &&
			running < core.IntentsPerPartitionMax:
			running++
		default:
			if delete(t.byID, p.id); t.mayRetry(p, now) {
				t.addOverflowed(p)
			}
			continue
		}
		t.link(p)
		p.appended = now
	}
	t.byID[id] = added
	return added
}

// link makes p the newest producer.
func (t *Table) link(p *producer) {
	t.noteSeen(p)
	t.push(p)
}

func (t *Table) noteSeen(p *producer) {
	if t.Shard != nil {
		p.seen = t.Shard.Now
	}
}

// Stored returns how many leading records of an internal batch are already in the partition. An
// unknown producer is assumed to have stored nothing.
func (t *Table) Stored(b port.BatchHeader) int {
	p := t.find(b.Producer)
	if p == nil {
		return 0
	}
	newest := p.batches[p.count-1]
	// Sequences wrap around at 2^31.
	distance := uint32(newest.sequenceNext()-b.Sequence) & 0x7fffffff
	if distance == 0 || distance >= 1<<30 {
		return 0
	}
	return min(int(distance), int(b.Span))
}

// ForgetTransactional is called at the partition's first transaction. It forgets the plain producers
// that made up a transactional ID, so that they cannot fence the transaction that gets the same one.
func (t *Table) ForgetTransactional() {
	for _, p := range t.byID { // the order doesn't matter
		if p.id.Transactional() {
			delete(t.byID, p.id)
			t.unlink(p)
		}
	}
	if t.overflow == nil {
		return
	}
	for _, p := range t.overflow.byID {
		if p.id.Transactional() {
			t.forgetOverflowed(p)
		}
	}
}

// Describe returns the clients' producers that the table remembers, except for those in its overflow.
func (t *Table) Describe() []mail.ProducerState {
	var openFrom map[core.ProducerID]core.Offset
	if t.Runs != nil {
		openFrom = t.Runs.OpenFrom()
	}
	states := make([]mail.ProducerState, 0, len(t.byID))
	for known := t.oldest; known != nil; known = known.next {
		if known.id >= core.DeadLetterProducerMin {
			continue
		}
		last := known.batches[known.count-1]
		state := mail.ProducerState{Producer: core.Producer{ID: known.id, Epoch: known.epoch},
			LastSequence: proto.SequenceAdd(last.sequence, last.span-1),
			LastTime:     known.appended / int64(time.Millisecond), OpenFrom: -1}
		if first, open := openFrom[known.id]; open {
			state.OpenFrom = first
		}
		states = append(states, state)
	}
	return states
}
