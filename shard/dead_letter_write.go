package shard

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// This file is the receiving side of dead-lettering: a partition stores, exactly once, the messages
// that a queue group on any shard has dead-lettered. Each queue group window acts as a separate
// producer, whose sequences are the numbers of its dead records. Unlike a client, it may skip
// sequences, for records that produce no dead-lettered message. Everything up to the newest
// sequence counts as stored, however it was batched. A sender that lost track after a crash or a
// lost response therefore resends what it has, and learns how much was already stored.

// deadLetterWrite is a batch that waits until it is durable.
type deadLetterWrite struct {
	next    core.Offset // after the batch
	bytes   int64       // counted against the shard's memory
	records int         // reported in the response

	from     mail.Address // the sender
	question uint64
}

// appendDeadLetters handles a batch for a partition of a dead-letter topic.
func (m *Machine) appendDeadLetters(r *mail.Message) {
	p, err := m.serve(r.Partition, -1)
	if err == nil {
		err = p.storeDeadLetters(r)
	}
	if err != nil {
		m.answerDeadLetters(r.From, r.Question, 0, err)
	}
}

// storeDeadLetters appends a batch, unless part of it is already stored.
func (p *partition) storeDeadLetters(r *mail.Message) *proto.Error {
	m, batch := p.machine, r.Batch
	b := producedBatchOf(batch)
	if b.id < core.DeadLetterProducerMin || p.coordinator != nil || p.scheduler != nil {
		return proto.CodeInvalidRequest.Errorf("producer %d cannot write dead-lettered messages to topic %s",
			b.id,
			p.Topic.Name)
	}
	w := deadLetterWrite{from: r.From, question: r.Question}
	if slices.ContainsFunc(p.deadLetterWrites, func(o deadLetterWrite) bool {
		return o.from == w.from && o.question == w.question
	}) {
		return nil // a retry: the response follows once the batch is durable
	}
	if limit := p.Topic.Config.MessageBytesMax; int64(len(batch)) > int64(limit) &&
		!schedule.IsProducer(b.id) { // scheduled messages were checked when they were accepted
		// The limit was lowered in the meantime.
		err := proto.CodeBatchTooLarge.Errorf("the batch is %d bytes, but topic %s allows at most %d (max.message.bytes)",
			len(batch), p.Topic.Name, limit)
		err.Limit = uint64(limit)
		return err
	}
	if stored, next := p.producers.stored(b); stored > 0 {
		m.counts.Duplicates++
		w.next, w.records = next, stored
		p.deadLetterWrites = append(p.deadLetterWrites, w)
		p.Advanced(p.Log) // the batch may already be durable
		return nil
	}
	bytes := int64(len(batch))
	if err := m.Admit(p.pendingBytes, bytes); err != nil {
		return err
	}
	// Leave room for padding after the batch.
	room := core.BatchRoomBytes + len(batch) + core.DiskAlignment
	slab := m.Ports.Slabs.Get(room)
	if slab == nil { // free cached data, for this attempt or the next
		m.Relieve()
		if slab = m.Ports.Slabs.Get(room); slab == nil {
			return port.ErrOverloadedTotal
		}
	}
	copy(slab.Bytes[core.BatchRoomBytes:], batch)
	batch = proto.Batch(slab.Bytes[core.BatchRoomBytes : core.BatchRoomBytes+len(batch)])
	if p.Topic.Config.Timestamp == core.TimestampAppend {
		batch.SetAppendTime(m.WallMillis())
	}
	records := int64(batch.Count())
	e := &m.Entry
	e.Slab, e.Start, e.Bytes = slab, core.BatchRoomBytes, uint32(len(batch))
	e.Span, e.MaxTimestamp, e.RecordsCRC = uint32(b.span), batch.MaxTimestamp(), batch.RecordsCRC()
	// Always fsync, regardless of the topic's durability: the only other copy is released once this
	// one is durable.
	e.Level, e.AppendTime, e.Reserve = core.DurabilitySync, m.Stamp, false
	base, dropped, err := p.ids.append(batch, e)
	if err != nil {
		slab.Release()
		return p.appendError(err)
	}
	p.producers.note(b.id, base)
	p.producers.append(b, base, m.Stamp)
	records -= int64(len(dropped))
	if !schedule.IsProducer(b.id) {
		p.Stats.DeadLetters += records
	}
	p.Stats.MessagesIn += records
	p.Stats.BytesIn += bytes
	m.Stats.MessagesIn += records
	m.Stats.BytesIn += bytes
	p.appendedBytes += bytes
	p.pendingBytes += bytes
	m.Memory.Pending += bytes
	w.next, w.bytes, w.records = base+core.Offset(b.span), bytes, int(b.span)
	p.deadLetterWrites = append(p.deadLetterWrites, w)
	return nil
}

// stored returns how many leading records of a dead-letter batch are already in the partition, and
// the offset after the last of them. An unknown producer is assumed to have stored nothing.
func (t *producerTable) stored(b producedBatch) (records int, next core.Offset) {
	p := t.byID[b.id]
	if p == nil {
		return 0, 0
	}
	newest := p.batches[p.count-1]
	// Sequences wrap around at 2^31.
	behind := uint32(newest.sequenceNext()-b.sequence) & 0x7fffffff
	if behind == 0 || behind >= 1<<30 {
		return 0, 0
	}
	return min(int(behind), int(b.span)), newest.offset + core.Offset(newest.span)
}

// ackDeadLetters acknowledges the dead-letter batches that are durable.
func (p *partition) ackDeadLetters() {
	if len(p.deadLetterWrites) == 0 {
		return
	}
	durable := p.Replica.CommittedOffset(core.DurabilitySync)
	kept := p.deadLetterWrites[:0]
	var done []deadLetterWrite
	for _, g := range p.deadLetterWrites {
		if g.next > durable {
			kept = append(kept, g)
			continue
		}
		done = append(done, g)
	}
	p.keepDeadLetterWrites(kept)
	for i := range done { // a response to this shard may trigger the next batch
		p.completeDeadLetters(&done[i], nil)
	}
}

// failDeadLetters fails the batches that end after from. -1 fails all of them.
func (p *partition) failDeadLetters(from core.Offset, err *proto.Error) {
	kept := p.deadLetterWrites[:0]
	var failed []deadLetterWrite
	for _, g := range p.deadLetterWrites {
		if g.next <= from {
			kept = append(kept, g)
			continue
		}
		failed = append(failed, g)
	}
	p.keepDeadLetterWrites(kept)
	for i := range failed {
		p.completeDeadLetters(&failed[i], err)
	}
}

func (p *partition) keepDeadLetterWrites(kept []deadLetterWrite) {
	clear(p.deadLetterWrites[len(kept):])
	if p.deadLetterWrites = kept; len(kept) == 0 {
		p.deadLetterWrites = nil
	}
}

func (p *partition) completeDeadLetters(g *deadLetterWrite, err *proto.Error) {
	p.pendingBytes -= g.bytes
	p.machine.Memory.Pending -= g.bytes
	p.machine.answerDeadLetters(g.from, g.question, g.records, err)
}

func (m *Machine) answerDeadLetters(to mail.Address, question uint64, records int,
	err *proto.Error) {
	answer := mail.Message{Records: uint32(records)}
	if err != nil {
		answer.Code = err.Code
	}
	m.AnswerQuestion(to, question, answer)
}
