package schedule

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/shard/schedule/state"
)

const (
	// A destination partition compares sequence numbers modulo 2^31. All partitions share one
	// sequence, so a partition that rarely gets a message could see it jump by more than half of
	// that range. To prevent that, the scheduler switches producer ID every 2^sequenceBits
	// messages.
	sequenceBits = 29
	producerBits = 12
	// The bits of a sequence from eraShift up hold the era, a number that rises whenever the log
	// may have lost committed entries (see port.EraCounter). Each era has its own producer IDs.
	eraShift = sequenceBits + producerBits
	// recurringSeries separates the producer IDs of recurring messages from those of every era's delayed messages.
	recurringSeries = 1 << 31

	// Schedulers' IDs are within the range reserved for the broker's own producers.
	producerFirst = core.DeadLetterProducerMin + 1<<(32+producerBits)
	producerEnd   = producerFirst + 1<<(32+producerBits)

	// A partition never evicts its scheduler's producer IDs, and must have room for other
	// producers.
	_ = uint(core.ProducersPerPartitionMax/2 - 1<<producerBits)

	stageBatchesMax = 256
)

// IsProducer reports whether a producer ID belongs to a scheduler.
func IsProducer(id core.ProducerID) bool {
	return id >= producerFirst && id < producerEnd
}

// Restored is called when the log may have lost committed entries. It skips the sequence numbers
// that those entries may have used, because partitions would drop new messages with those numbers
// as duplicates.
func (s *Scheduler) Restored(era int64) { s.Table.Sequence = max(s.Table.Sequence, era<<eraShift) }

// stage is one round of delivery. It gathers due messages into a batch for each route.
type stage struct {
	*writer
	outbox     *outbox
	partitions uint32 // the topic's partition count
	batches    []stagedBatch
	bytes      int
	cutShort   bool   // more messages were due, but the time slice ended or the next one didn't fit
	round      uint32 // selects the partition for messages without a partition, key or ID

	due proto.ScheduledTransit // due time range of the newest stage
}

type stagedBatch struct {
	state.Staged
	builder proto.BatchBuilder
}

func (s *stage) full() bool {
	return s.cutShort || s.bytes >= stepBytesMax || len(s.batches) >= stageBatchesMax
}

// makeRoom reports whether a message can join the round. If not, it ends the round.
func (s *stage) makeRoom(m *message) bool {
	if len(s.batches) > 0 && m.needsOwnBatch() {
		s.cutShort = true
		return false
	}
	return true
}

// partitionOf chooses a message's partition in the same way as producers do.
func (s *stage) partitionOf(c *content) uint32 {
	switch {
	case c.partition != anyPartition:
		return uint32(c.partition)
	case c.Key != nil:
		return proto.PartitionForKey(c.Key, s.partitions)
	case len(c.id()) > 0:
		return proto.PartitionForKey(c.id(), s.partitions)
	}
	return s.round % s.partitions
}

// skipStalled steers the messages that may go to any partition past the stalled ones.
func (s *stage) skipStalled() {
	for n := s.partitions; n > 0 && s.outbox.stalled(core.PartitionNumber(s.round%s.partitions)); n-- {
		s.round++
	}
}

func (s *stage) add(c *content, lane state.Lane) {
	if len(s.batches) == 0 {
		s.due = proto.ScheduledTransit{FromMs: c.Timestamp, ToMs: c.Timestamp}
	}
	widen(&s.due, c.Timestamp)
	number, i := core.PartitionNumber(s.partitionOf(c)), 0
	for i < len(s.batches) && routeOf(s.batches[i].Staged) != (route{number, lane}) {
		i++
	}
	if i == len(s.batches) {
		s.batches = append(s.batches,
			stagedBatch{Staged: state.Staged{Partition: number, Lane: lane, Due: c.Timestamp}})
	}
	b := &s.batches[i]
	if slices.ContainsFunc(c.Headers, isAttribute) {
		b.builder.UseAttributes()
	}
	before := b.builder.Bytes()
	core.Assert(b.builder.Append(&c.Record) == nil, "a due message must fit in a batch")
	b.Count, b.Due = b.Count+1, min(b.Due, c.Timestamp)
	s.bytes += b.builder.Bytes() - before
}

func isAttribute(h proto.Header) bool { return proto.IsAttribute(string(h.Key)) }

// close assigns sequence numbers to the batches and adds them to the next write to the log. Once
// that write is committed, every leader sends the same bytes with the same sequence numbers, so the
// destination partition stores each batch only once.
func (s *stage) close() {
	sequence := s.table.Sequence
	for i := range s.batches {
		b := &s.batches[i]
		batch, err := b.builder.Build()
		core.Assert(err == nil, "a staged batch has a record")
		// A partition has only one scheduler, so other topics' schedulers may use the same IDs.
		series := uint32(s.ID) + uint32(sequence>>eraShift)
		if b.Lane == state.LaneRecurring {
			series += recurringSeries
		}
		id := int64(series)<<producerBits + sequence>>sequenceBits%(1<<producerBits)
		batch.SetProducer(int64(producerFirst)+id, 0,
			int32(sequence%(1<<sequenceBits)))
		batch.MarkStored()
		sequence += b.Count
		s.change.records = append(s.change.records, record{batch, func(at core.Offset) {
			b.Offset = at
			s.change.ops.Stage(b.Staged)
		}})
	}
	s.change.ops.Sequence(sequence)
	s.batches, s.bytes, s.cutShort, s.change.stages = nil, 0, false, true
	s.round++
}

// inTransit returns the due time range of the undelivered batches, or nil if there are none. If the
// latest round is not committed yet, the range covers all of its messages, since another leader
// could batch them differently.
func (s *stage) inTransit() *proto.ScheduledTransit {
	outbox, due := s.table.Outbox, s.due
	switch n := len(outbox); {
	case s.change.stages:
	case n == 0:
		return nil
	case outbox[n-1].Offset < s.committedEnd:
		due = proto.ScheduledTransit{FromMs: outbox[0].Due, ToMs: outbox[0].Due}
	}
	for _, staged := range outbox {
		widen(&due, staged.Due)
		widen(&due, max(staged.Due, staged.LastDue))
	}
	return &due
}

func widen(t *proto.ScheduledTransit, due int64) {
	t.FromMs, t.ToMs = min(t.FromMs, due), max(t.ToMs, due)
}
