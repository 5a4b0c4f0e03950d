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
	bytes     int64 // counted against the shard's memory
	records   int   // reported in the response

	from      mail.Address // the sender
	requestID uint64
}

// appendInternal handles mail.MessageAppendInternal.
func (m *Machine) appendInternal(r *mail.Message) {
	p, err := m.servingPartition(r.Partition, -1)
	if err == nil {
		err = p.storeInternal(r)
	}
	if err != nil {
		m.AnswerRPC(r.From, r.RequestID, mail.Message{Code: err.Code})
	}
}

// storeInternal appends a batch, unless part of it is already stored.
func (p *partition) storeInternal(r *mail.Message) *proto.Error {
	m, batch := p.machine, r.Batch
	b := producedBatchOf(batch)
	if b.id < core.DeadLetterProducerMin || p.kind != kindData {
		return proto.CodeInvalidRequest.Errorf("producer %d cannot write dead-lettered messages to topic %s",
			b.id, p.Topic.Name)
	}
	for waiter := range p.Commits.All {
		if w, ok := waiter.(*internalWrite); ok && w.from == r.From && w.requestID == r.RequestID {
			return nil // a retry: the response follows once the batch is durable
		}
	}
	if limit := p.Topic.Config.MessageBytesMax; int64(len(batch)) > int64(limit) &&
		!schedule.IsProducer(b.id) { // scheduled messages were checked when they were accepted
		// max.message.bytes was lowered after the sender built the batch.
		err := proto.CodeBatchTooLarge.Errorf("the batch is %d bytes, but topic %s allows at most %d (max.message.bytes)",
			len(batch), p.Topic.Name, limit)
		err.Limit = uint64(limit)
		return err
	}
	w := &internalWrite{partition: p, from: r.From, requestID: r.RequestID}
	if w.records = p.producers.stored(b); w.records > 0 {
		m.counts.Duplicates++
		// This is a retry. The original batch is either durable already or ahead of this request in
		// the commit queue, so it is enough to wait for the earlier entries.
		p.Commits.Wait(0, port.CommitDurable, w)
		p.Advanced(p.Log)
		return nil
	}
	if p.Topic.Config.Mirror { // the sender retries until the topic is promoted
		return port.MirrorTopic(p.Topic)
	}
	w.bytes, w.records = int64(len(batch)), int(b.span)
	if err := m.Admit(p.acker.pendingBytes, w.bytes); err != nil {
		return err
	}
	var dropped []proto.DuplicateRecord
	base, err := p.Append(batch, port.AppendOptions{
		Append: func(stored proto.Batch, e *segment.Entry) (base core.Offset, err error) {
			if p.Topic.Config.Timestamp == core.TimestampAppend {
				stored.SetAppendTime(m.WallMillis())
				e.MaxTimestamp = stored.MaxTimestamp()
			}
			base, dropped, err = p.ids.append(stored, e)
			return base, err
		}})
	if err != nil {
		return appendError(err)
	}
	p.producers.append(b, base, m.Stamp)
	records := int64(batch.Count()) - int64(len(dropped))
	if !schedule.IsProducer(b.id) {
		p.Stats.DeadLetters += records
	}
	p.appender.count(records, w.bytes)
	p.acker.addPendingBytes(w.bytes)
	p.Commits.Wait(p.Replica.LastIndex(), port.CommitDurable, w)
	return nil
}

// Committed tells the sender how many records are stored.
func (w *internalWrite) Committed() { w.answer(proto.CodeNone) }

// Failed tells the sender to retry.
func (w *internalWrite) Failed(err *proto.Error) { w.answer(err.Code) }

func (w *internalWrite) answer(code proto.Code) {
	p := w.partition
	p.acker.addPendingBytes(-w.bytes)
	p.Shard.AnswerRPC(w.from, w.requestID, mail.Message{Records: uint32(w.records), Code: code})
}

// stored returns how many leading records of an internal batch are already in the partition. An
// unknown producer is assumed to have stored nothing.
func (t *producerTable) stored(b producedBatch) int {
	p := t.byID[b.id]
	if p == nil {
		return 0
	}
	newest := p.batches[p.count-1]
	// Sequences wrap around at 2^31.
	distance := uint32(newest.sequenceNext()-b.sequence) & 0x7fffffff
	if distance == 0 || distance >= 1<<30 {
		return 0
	}
	return min(int(distance), int(b.span))
}
