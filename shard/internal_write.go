package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// This file is the receiving side of dead-lettering and scheduling. A queue group or a scheduler on
// any shard sends messages to a partition, which stores them exactly once.
//
// Each window (a queue group's delivery state in one partition) acts as a separate idempotent
// producer. It numbers its records in the order in which they failed. Unlike a client, it may skip
// sequence numbers, because some failed records are not dead-lettered. The partition treats every
// sequence number up to the newest one as stored, however the records were batched. So after a
// crash or a lost response, the sender resends what it has, and the response says how much of that
// was already stored.

// internalWrite is a batch from another shard that is waiting in the commit queue. The response is
// sent only once the batch is durable, because the sender then releases the only other copy.
type internalWrite struct {
	partition *partition
	bytes     int64       // counted against the shard's memory
	records   int         // reported in the response
	next      core.Offset // the offset after the batch if this is an archive, and otherwise 0

	caller port.Caller
}

// appendInternal handles mail.MessageAppendInternal and mail.MessageRequeue.
func (m *Machine) appendInternal(r *mail.Message) {
	if p := m.addressee(r, kindData); p != nil {
		if err := p.storeInternal(r); err != nil {
			response := mail.Message{Code: err.Code, Body: []byte(err.Text)}
			response.SetErrorLimit(err.Limit)
			m.RespondToRPC(r.From, r.RequestID, response)
		}
	}
}

// storeInternal appends a batch, unless part of it is already stored.
func (p *partition) storeInternal(r *mail.Message) *proto.Error {
	m, batch := p.machine, r.Batch
	b := m.Describe(batch, port.FromBroker)
	if b.Producer < core.DeadLetterProducerMin {
		return proto.CodeInvalidRequest.Errorf("producer %d cannot write dead-lettered messages to topic %s",
			b.Producer, p.Topic.Name)
	}
	for waiter := range p.Commits.All {
		if w, ok := waiter.(*internalWrite); ok && w.caller == port.CallerOf(r) {
			return nil // a retry: the response follows once the batch is durable
		}
	}
	// max.message.bytes doesn't apply, because the messages were checked when they were first accepted.
	w := &internalWrite{partition: p, caller: port.CallerOf(r)}
	if w.records = p.producers.Stored(b.BatchHeader); w.records > 0 {
		m.counts.Duplicates++
		// This is a retry. The original batch is either durable already or ahead of this request in
		// the commit queue, so it is enough to wait for the earlier entries.
		p.Commits.Wait(0, port.CommitDurable, w)
		p.Advanced(p.Log)
		return nil
	}
	// A demoted topic still accepts the dead letters and scheduled messages that were on their way.
	finishing := port.Demoted(p.Topic) && r.Kind != mail.MessageRequeue
	if p.Topic.Config.Mirror && !finishing { // the sender retries until the topic is promoted
		return port.MirrorTopic(p.Topic)
	}
	if r.Kind == mail.MessageRequeue && r.ExpectedLogEnd() >= 0 && r.ExpectedLogEnd() != p.Replica.LogEndOffset() {
		m.RespondToRPC(r.From, r.RequestID, mail.Message{})
		return nil
	}
	if err := p.appender.admit(batch, b); err != nil {
		return err
	}
	if _, err := p.Append(batch, port.AppendOptions{
		Append: func(stored proto.Batch, e *segment.Entry) (core.Offset, error) {
			return 0, p.appender.store(stored, e, b)
		}}); err != nil {
		return appendError(err)
	}
	if core.IsArchiveTopic(p.Topic.Name) {
		w.next = b.Next()
	} else if r.Kind != mail.MessageRequeue && !schedule.IsProducer(b.Producer) {
		p.Stats.DeadLetters += b.Records - int64(len(b.Dropped))
	}
	w.bytes, w.records = b.Bytes, int(b.Span)
	p.acker.addPendingBytes(w.bytes)
	p.Commits.Wait(p.Replica.LastIndex(), port.CommitDurable, w)
	return nil
}

// Committed tells the sender how many records are stored.
func (w *internalWrite) Committed() { w.respond(proto.CodeNone) }

// Failed tells the sender to retry.
func (w *internalWrite) Failed(err *proto.Error) { w.respond(err.Code) }

func (w *internalWrite) respond(code proto.Code) {
	p := w.partition
	p.acker.addPendingBytes(-w.bytes)
	response := mail.Message{Records: uint32(w.records), Code: code}
	if code == proto.CodeNone { // after an error, the sender would read the offset as ErrorLimit
		response.SetNextOffset(w.next)
	}
	p.Shard.RespondToRPC(w.caller.From, w.caller.RequestID, response)
}
