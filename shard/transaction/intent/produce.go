package intent

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/producer"
)

// This file checks and acknowledges transactional batches. The shard appends them.

var (
	errNoTransactionsTopic = &proto.Error{Code: proto.CodePartitionUnavailable,
		Text: "this node does not know of any transaction coordinator yet: initialize the transactional ID first, or try again"}

	// An open run in a schedule topic would hold back the other messages that are due.
	errScheduledInTransaction = &proto.Error{Code: proto.CodeInvalidRequest,
		Text: "a transaction cannot contain scheduled messages: send a plain job instead, and schedule the message in its handler"}
)

// Validate checks that the batch belongs to the request's transaction, and that it uses no feature
// that transactions exclude.
func Validate(p *port.Partition, r *mail.Request, batch proto.Batch, b *port.Batch) *proto.Error {
	t, _ := r.Body.(*mail.Transaction)
	_, scheduled := proto.ScheduledFor(p.Topic.Name)
	invalid := proto.CodeInvalidRequest
	switch {
	case t == nil:
		return invalid.Errorf("producer ID %d is reserved for transactions, but the request names no transaction: send the batch in its transaction, or request a producer ID with INIT_PRODUCER",
			b.Producer)
	case !b.Producer.Transactional() || t.Producer != core.Producer{ID: b.Producer, Epoch: b.Epoch}:
		return invalid.Errorf("the batch has producer ID %d and epoch %d, which either are not those of a transaction, or differ from the request's (%d and %d): use the ones that the coordinator returned",
			b.Producer, b.Epoch, t.Producer.ID, t.Producer.Epoch)
	case scheduled:
		return errScheduledInTransaction
	case core.TopicReserved(p.Topic.Name):
		return invalid.Errorf("topic %s is internal, so a transaction cannot write to it", p.TopicLabel())
	case r.Acks == uint8(proto.AcksNone):
		return invalid.Errorf("a batch in a transaction must be acknowledged: do not send it with acks=0")
	case b.Producer.Coordinator() >= core.TransactionsPartitions:
		return proto.CodeUnknownTransaction.Errorf("no coordinator has allocated producer ID %d: initialize the transactional ID first",
			b.Producer)
	case TransactionsTopic(p.Shard) == nil:
		return errNoTransactionsTopic // nobody might ever end the run
	}
	if batch.HasAttributes() {
		return checkAttributes(p, batch)
	}
	return nil
}

// checkAttributes is like producer.CheckAttributes, but also rejects message IDs. An undecided
// ID would block other producers, and two transactions could wait for each other's IDs. The ID of a
// replayed job is allowed, because it is not deduplicated.
func checkAttributes(p *port.Partition, batch proto.Batch) *proto.Error {
	it := &p.Shard.Records
	for it.Reset(batch, core.DecompressedBytesMax); it.Next(); {
		switch a, _ := proto.AttributesOf(it.Record().Headers); { // CheckAttributes reports errors
		case a.Scheduled():
			return errScheduledInTransaction
		case len(a.ID) > 0 && producer.DedupWindow(p.Topic) > 0 && len(proto.ReplayGroupOf(it.Record().Headers)) == 0:
			return proto.CodeInvalidRequest.Errorf("a transaction cannot contain messages with IDs, because topic %s deduplicates them: omit the IDs, or set dedup.window.ms=0",
				p.TopicLabel())
		}
	}
	return producer.CheckAttributes(it, batch)
}

// CheckBatch checks a validated batch against its producer's sequence and open run. If the batch is
// a retry, it sets b.Duplicate and b.Base.
func (s *State) CheckBatch(r *mail.Request, batch proto.Batch, b *port.Batch) *proto.Error {
	t := r.Body.(*mail.Transaction)
	if err := s.checkRun(t); err != nil {
		return err
	}
	verdict, original, err := s.checkSequence(r, b.BatchHeader)
	if verdict != producer.Duplicate {
		s.batchCRC = batch.RecordsCRC()
		return err
	}
	b.Duplicate, b.Base = true, original
	return s.checkRetry(Batch{Producer: t.Producer, Base: original, RecordsCRC: batch.RecordsCRC()})
}

// checkSequence is like producer.Table.Check, but never returns DUPLICATE_SEQUENCE, which clients
// treat as success.
func (s *State) checkSequence(r *mail.Request, b port.BatchHeader) (producer.Verdict, core.Offset,
	*proto.Error) {
	// Before the partition's first transaction, the table can know the ID only from an old plain batch.
	if s.active && s.producers.Has(b.Producer) {
		return s.producers.Check(b, true)
	}
	if b.Sequence == 0 || r.AnySequence && s.evicted {
		return producer.Accept, 0, nil
	}
	if r.AnySequence {
		// An older Kafka client keeps counting when its topic is recreated. This code makes it start
		// again at 0. Accepting the batch, as Kafka does, could hide the loss of an earlier one.
		return producer.Reject, 0, proto.CodeUnknownProducer.Errorf(
			"producer %d is new to this partition, but sent sequence %d instead of 0; the topic may have been recreated: abort the transaction and try again",
			b.Producer, b.Sequence)
	}
	return producer.Reject, 0, proto.CodeOutOfOrderSequence.Errorf(
		"producer %d is new to this partition, but sent sequence %d instead of 0: an earlier batch was lost or rejected",
		b.Producer, b.Sequence)
}

// ack is a produce that waits for its commit and for its transaction's coordinator. It is not in the
// partition's ack queue, so it delays no other producer.
type ack struct {
	port.Ack
	acker    port.Acker
	timer    port.Timer
	state    *State
	producer core.Producer
}

// Await responds to a batch that has just been appended or found to be a duplicate, once it is
// committed and its run is registered.
func (s *State) Await(r *mail.Request, b *port.Batch, acker port.Acker) {
	t := r.Body.(*mail.Transaction)
	a := &ack{acker: acker, state: s, producer: t.Producer}
	a.Init(r, b, s.Shard.Now)
	s.Shard.Wheel.Arm(&a.timer, a, s.Shard.Deadline(r)) // first, because the response may be sent at once
	if b.Duplicate {
		s.retried(t.Producer, t.ID, a)
	} else {
		s.appended(Batch{Producer: t.Producer, Base: b.Base, Next: b.Next(), RecordsCRC: s.batchCRC}, t.ID, a)
	}
}

// Committed acknowledges the batch.
func (a *ack) Committed() {
	if a.state.Shard.Wheel.Disarm(&a.timer); !a.Responded {
		a.Responded = true
		a.acker.Acknowledge(&a.Ack, core.DurabilitySync)
	}
}

var (
	errTransactionalTimeout = &proto.Error{Code: proto.CodeTimedOut,
		Text: "timed out before the batch was fsynced and the coordinator had added it to the transaction; it may still be stored, so send it again"}
	errTransactionalShutdown = &proto.Error{Code: proto.CodeTimedOut,
		Text: "the broker began to shut down before the batch was acknowledged; it may or may not be stored, so send it again"}
)

// Failed fails the request. It replaces the errors that would tell the client that nothing was
// stored.
func (a *ack) Failed(err *proto.Error) {
	switch err.Code {
	case proto.CodeNotLeader:
		err = port.ErrDeposed
	case proto.CodeShuttingDown:
		err = errTransactionalShutdown
	}
	a.state.Shard.Wheel.Disarm(&a.timer)
	a.state.FailAck(&a.Ack, err)
}

// Expire fails a request that has timed out.
func (a *ack) Expire() {
	a.Failed(errTransactionalTimeout)
	a.state.timedOut(a.producer)
}
