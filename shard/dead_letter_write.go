package shard

import (
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// A dead-letter topic's side: the partition stores what a queue group has given up, on whichever
// shard, once. Every window of a queue group is a producer of
// its own here, whose sequences are the numbers of its dead records. Unlike those of
// clients they may leave numbers out, for records that have no letter; what is
// behind the newest has been stored, by whatever batches. So a shard that does not
// know how far it came, after a crash or without an answer, sends what it has and is told.

// deadLetterWrite is a batch that waits until it is durable.
type deadLetterWrite struct {
	next    core.Offset // after the batch
	bytes   int64       // that count against the shard's memory
	records int         // what the answer says

	from     mail.Address // who waits for the answer
	question uint64
}

// appendDeadLetters takes a batch for a partition of a dead-letter topic.
func (m *Machine) appendDeadLetters(r *mail.Message) {
	p, err := m.serve(r.Partition, -1)
	if err == nil {
		err = p.storeDeadLetters(r)
	}
	if err != nil {
		m.answerDeadLetters(r.From, r.Question, 0, err)
	}
}

// storeDeadLetters appends a batch, unless a part of it is there already.
func (p *partition) storeDeadLetters(r *mail.Message) *proto.Error {
	m, batch := p.machine, r.Batch
	b := producedBatchOf(batch)
	if b.id < core.DeadLetterProducerMin || p.coordinator != nil || p.scheduler != nil {
		return proto.CodeInvalidRequest.Errorf("producer %d is not dead-lettering messages to topic %s",
			b.id,
			p.Topic.Name)
	}
	w := deadLetterWrite{from: r.From, question: r.Question}
	if slices.ContainsFunc(p.deadLetterWrites, func(o deadLetterWrite) bool {
		return o.from == w.from && o.question == w.question
	}) {
		return nil // a repetition: the answer comes when they are durable
	}
	if limit := p.Topic.Config.MessageBytesMax; int64(len(batch)) > int64(limit) &&
		!schedule.IsProducer(b.id) { // whose messages were checked when they were acknowledged
		// lowered meanwhile
		err := proto.CodeBatchTooLarge.Errorf("the batch is %d bytes, but topic %s allows at most %d (max.message.bytes)",
			len(batch), p.Topic.Name, limit)
		err.Limit = uint64(limit)
		return err
	}
	if stored, next := p.producers.stored(b); stored > 0 {
		m.counts.Duplicates++
		w.next, w.records = next, stored
		p.deadLetterWrites = append(p.deadLetterWrites, w)
		p.Advanced(p.Log) // it may be durable already
		return nil
	}
	bytes := int64(len(batch))
	if err := m.Admit(p.pendingBytes, bytes); err != nil {
		return err
	}
	// Behind the batch there is room for its padding.
	room := core.BatchRoomBytes + len(batch) + core.DiskAlignment
	slab := m.Ports.Slabs.Get(room)
	if slab == nil { // what is kept for readers alone makes room, now or for the next try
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
	// Its only other copy is let go of when this one is durable, whatever the topic promises to
	// others.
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

// stored says how many records of a batch of dead letters, from its first on, are in the partition,
// and the offset behind the last of them. A producer that is not known has stored
// nothing, as far as can be told.
func (t *producerTable) stored(b producedBatch) (records int, next core.Offset) {
	p := t.byID[b.id]
	if p == nil {
		return 0, 0
	}
	newest := p.batches[p.count-1]
	// sequences are a circle of 2^31
	behind := uint32(newest.sequenceNext()-b.sequence) & 0x7fffffff
	if behind == 0 || behind >= 1<<30 {
		return 0, 0
	}
	return min(int(behind), int(b.span)), newest.offset + core.Offset(newest.span)
}

// ackDeadLetters answers for what is durable.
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
	for i := range done { // an answer to this shard may bring the next batch
		p.completeDeadLetters(&done[i], nil)
	}
}

// failDeadLetters answers for what lies behind an offset with an error; -1 is all of them.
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
