package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/transaction/intent"
)

// This file appends and acknowledges transactional batches. Package intent describes the protocol.

var (
	errNoTransactionsTopic = &proto.Error{Code: proto.CodePartitionUnavailable,
		Text: "this node does not know of any transaction coordinator yet: initialize the transactional ID first, or try again"}

	// An open run in a schedule topic would hold back the other messages that are due.
	errScheduledInTransaction = &proto.Error{Code: proto.CodeInvalidRequest,
		Text: "a transaction cannot contain scheduled messages: send a plain job instead, and schedule the message in its handler"}
)

// inTransaction reports whether a batch must be handled as part of a transaction. Until transactions
// are enabled, their producer IDs are ordinary ones, as they were in releases 0.1 and 0.2.
func (p *appender) inTransaction(r *mail.Request) bool {
	t, _ := r.Body.(*mail.Transaction)
	return t != nil || p.intents.Active() || p.machine.transactionsEnabled()
}

// appendTransactional is appendBatch for a batch that names a transaction or has a transactional
// producer ID.
func (p *appender) appendTransactional(r *mail.Request, b producedBatch) *proto.Error {
	m, batch := p.Shard, requestBatch(r)
	t, _ := r.Body.(*mail.Transaction)
	if err := p.validateTransactional(r, t, b); err != nil {
		return err
	}
	state := p.transactions()
	if err := state.CheckRun(t); err != nil {
		return err
	}
	verdict, original, err := p.checkTransactionalSequence(r, b)
	if verdict == producerReject {
		return err
	}
	run := intent.Batch{Producer: t.Producer, RecordsCRC: batch.RecordsCRC()}
	a := &transactionalAck{acker: p.acker, state: state, producer: t.Producer,
		ack: ack{conn: r.Conn, id: r.ID, reactor: r.Reactor, received: r.Received,
			appended: m.Now, appendTime: -1}}
	if verdict == producerDuplicate {
		run.Base, a.ack.base, a.ack.duplicate = original, original, true
		a.startTimeout(r) // first, because the response may be sent at once
		if err := state.Retried(run, t.ID, a); err != nil {
			m.Wheel.Disarm(&a.timer)
			return err
		}
		p.acker.counts.Duplicates++
		r.Slab.Release()
		return nil
	}
	if err := m.Admit(p.acker.pendingBytes, int64(len(batch))); err != nil {
		return err
	}
	if err := state.AdmitBatch(t.Producer); err != nil {
		return err
	}
	maxTimestamp := batch.MaxTimestamp()
	if p.Topic.Config.Timestamp == core.TimestampAppend {
		a.ack.appendTime, maxTimestamp = m.WallMillis(), m.WallMillis()
		batch.SetAppendTime(maxTimestamp)
	}
	bytes, records := int64(len(batch)), int64(batch.Count())
	e := p.entry(r, core.DurabilitySync, uint32(b.span), maxTimestamp)
	e.Flags = format.FrameTransactional
	base, _, stored := p.ids.append(batch, e)
	if e.Flags = 0; stored != nil { // the shard reuses the entry
		return appendError(stored)
	}
	// The store now owns the slab and the batch.
	state.Activate(base)
	p.producers.append(b, base, m.Stamp)
	p.count(records, bytes)
	run.Base, run.Next, a.ack.base = base, base+core.Offset(b.span), base

	// An ack without a response accounts for the batch's memory, so that a slow coordinator does not
	// use up the partition's quota.
	memory := p.acker.newAck(r)
	memory.nextOffset, memory.bytes, memory.acks, memory.answered = run.Next, bytes, acksNone, true
	p.acker.wait(memory, r)

	a.startTimeout(r)
	state.Appended(run, t.ID, a)
	return nil
}

// validateTransactional checks that the batch belongs to the request's transaction t, and that it
// uses no feature that transactions exclude.
func (p *appender) validateTransactional(r *mail.Request, t *mail.Transaction,
	b producedBatch) *proto.Error {
	invalid := proto.CodeInvalidRequest
	switch {
	case t == nil:
		return invalid.Errorf("producer ID %d is reserved for transactions, but the request names no transaction: send the batch in its transaction, or request a producer ID with INIT_PRODUCER",
			b.id)
	case !p.machine.transactionsEnabled():
		return invalid.Errorf("transactions need feature %v: run pulsectl upgrade finalize first",
			core.LevelTransactions)
	case !b.id.Transactional() || t.Producer != core.Producer{ID: b.id, Epoch: b.epoch}:
		return invalid.Errorf("the batch has producer ID %d and epoch %d, which either are not those of a transaction, or differ from the request's (%d and %d): use the ones that the coordinator returned",
			b.id, b.epoch, t.Producer.ID, t.Producer.Epoch)
	case p.kind == kindSchedule:
		return errScheduledInTransaction
	case p.kind != kindData || core.TopicReserved(p.Topic.Name):
		return invalid.Errorf("topic %s is internal, so a transaction cannot write to it", p.TopicLabel())
	case r.Acks == acksNone:
		return invalid.Errorf("a batch in a transaction must be acknowledged: do not send it with acks=0")
	case b.id.Coordinator() >= core.TransactionsPartitions:
		return proto.CodeUnknownTransaction.Errorf("no coordinator has allocated producer ID %d: initialize the transactional ID first",
			b.id)
	case intent.TransactionsTopic(p.Shard) == nil:
		return errNoTransactionsTopic // nobody might ever end the run
	}
	if batch := requestBatch(r); batch.HasAttributes() {
		return p.checkTransactionalAttributes(batch)
	}
	return nil
}

// checkTransactionalAttributes is like checkAttributes, but also rejects message IDs. An undecided
// ID would block other producers, and two transactions could wait for each other's IDs.
func (p *appender) checkTransactionalAttributes(batch proto.Batch) *proto.Error {
	it := &p.Shard.Records
	for it.Reset(batch, core.DecompressedBytesMax); it.Next(); {
		switch a, _ := proto.AttributesOf(it.Record().Headers); { // checkAttributes reports errors
		case a.Scheduled():
			return errScheduledInTransaction
		case len(a.ID) > 0 && p.ids.window() > 0:
			return proto.CodeInvalidRequest.Errorf("a transaction cannot contain messages with IDs, because topic %s deduplicates them: omit the IDs, or set dedup.window.ms=0",
				p.TopicLabel())
		}
	}
	return p.checkAttributes(batch)
}

// checkTransactionalSequence is like producerTable.check, but never returns DUPLICATE_SEQUENCE,
// which clients treat as success.
func (p *appender) checkTransactionalSequence(r *mail.Request, b producedBatch) (producerVerdict,
	core.Offset, *proto.Error) {
	// Before the partition's first transaction, the table can know the ID only from an old plain batch.
	if p.intents.Active() && p.producers.byID[b.id] != nil {
		return p.producers.check(b, true)
	}
	if b.sequence == 0 || r.AnySequence && p.intents.HasEvicted() {
		return producerAppend, 0, nil
	}
	if r.AnySequence {
		// An older Kafka client keeps counting when its topic is recreated. This code makes it start
		// again at 0. Accepting the batch, as Kafka does, could hide the loss of an earlier one.
		return producerReject, 0, proto.CodeUnknownProducer.Errorf(
			"producer %d is new to this partition, but sent sequence %d instead of 0; the topic may have been recreated: abort the transaction and try again",
			b.id, b.sequence)
	}
	return producerReject, 0, proto.CodeOutOfOrderSequence.Errorf(
		"producer %d is new to this partition, but sent sequence %d instead of 0: an earlier batch was lost or rejected",
		b.id, b.sequence)
}

// transactionalAck is a produce that waits for its commit and for its transaction's coordinator. It
// is not in the partition's ack queue, so it delays no other producer.
type transactionalAck struct {
	ack      ack
	acker    *acker
	timer    port.Timer
	state    *intent.State
	producer core.Producer
}

var _ intent.Expiring = (*transactionalAck)(nil)

var (
	errTransactionalTimeout = &proto.Error{Code: proto.CodeTimedOut,
		Text: "timed out before the batch was fsynced and the coordinator had added it to the transaction; it may still be stored, so send it again"}
	errTransactionalShutdown = &proto.Error{Code: proto.CodeTimedOut,
		Text: "the broker began to shut down before the batch was acknowledged; it may or may not be stored, so send it again"}
)

func (a *transactionalAck) startTimeout(r *mail.Request) {
	m := a.acker.Shard
	m.Wheel.Arm(&a.timer, a, m.Deadline(r))
}

// finish reports whether the request still needs a response.
func (a *transactionalAck) finish() bool {
	a.acker.Shard.Wheel.Disarm(&a.timer)
	answered := a.ack.answered
	a.ack.answered = true
	return !answered
}

// Committed acknowledges the batch.
func (a *transactionalAck) Committed() {
	if p := a.acker; a.finish() {
		p.counts.Sync.record(p.Shard.Now - a.ack.appended)
		p.answerProduce(&a.ack, core.DurabilitySync)
	}
}

// Failed fails the request. It replaces the errors that would tell the client that nothing was
// stored.
func (a *transactionalAck) Failed(err *proto.Error) {
	switch err.Code {
	case proto.CodeNotLeader:
		err = errDeposed
	case proto.CodeShuttingDown:
		err = errTransactionalShutdown
	}
	if p := a.acker; a.finish() {
		p.Shard.RefuseByID(a.ack.reactor, a.ack.conn, a.ack.id, p.ID, a.ack.received, err)
	}
}

// Expire fails a request that has timed out.
func (a *transactionalAck) Expire() {
	a.Failed(errTransactionalTimeout)
	a.state.TimedOut(a.producer)
}

// Answered reports whether the response has been sent.
func (a *transactionalAck) Answered() bool { return a.ack.answered }
