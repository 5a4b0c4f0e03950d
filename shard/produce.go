package shard

import (
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/schedule"
)

// appender puts batches into the log of one partition.
type appender struct {
	*partitionState
	acker *acker
	owner interface{ Advanced(*segment.Log) } // notified when a batch may be acked immediately
}

func requestBatch(r *mail.Request) proto.Batch {
	return proto.Batch(r.Slab.Bytes[r.Start : r.Start+r.Bytes])
}

// appendBatch validates the batch against the topic and producer state, and appends it to the log.
// After an error, the caller still owns the slab.
func (p *appender) appendBatch(r *mail.Request) *proto.Error {
	if r.Mirrored || p.Topic.Config.Mirror {
		return p.appendMirrored(r)
	}
	m, batch := p.Shard, requestBatch(r)
	if err := p.validate(batch); err != nil {
		return err
	}
	last := producedBatchOf(batch)
	if last.id >= core.DeadLetterProducerMin {
		return errBrokerProducer
	}
	if (r.Body != nil || last.id.Transactional()) && p.inTransaction(r) {
		return p.appendTransactional(r, last)
	}
	if batch.HasAttributes() && p.kind != kindSchedule {
		if err := p.checkAttributes(batch); err != nil {
			return err
		}
	}
	idempotent := batch.ProducerID() != proto.ProducerIDNone
	if idempotent {
		verdict, original, err := p.producers.check(last, r.AnySequence)
		switch verdict {
		case producerReject:
			return err
		case producerDuplicate:
			p.ackDuplicate(r, original, core.Offset(last.span))
			return nil
		}
	}
	if err := m.Admit(p.acker.pendingBytes, int64(len(batch))); err != nil {
		return err
	}
	if p.kind == kindSchedule {
		if err := existing[*schedule.Scheduler](p.partitionState).Admit(batch); err != nil {
			return err
		}
	}

	config := &p.Topic.Config
	appendTime, maxTimestamp := int64(-1), batch.MaxTimestamp()
	if config.Timestamp == core.TimestampAppend {
		appendTime = m.WallMillis()
		maxTimestamp = appendTime
		batch.SetAppendTime(appendTime)
	}
	bytes, records := int64(len(batch)), int64(batch.Count())
	base, dropped, stored := p.ids.append(batch,
		p.entry(r, config.Durability, uint32(last.span), maxTimestamp))
	if stored != nil {
		return appendError(stored)
	}
	// The store now owns the slab and the batch.
	if idempotent {
		p.producers.append(last, base, m.Stamp)
	}
	p.count(records-int64(len(dropped)), bytes)
	a := p.acker.newAck(r)
	a.base, a.nextOffset, a.appendTime, a.bytes = base, base+core.Offset(last.span), appendTime,
		bytes
	a.setDropped(dropped)
	p.acker.wait(a, r)
	if config.Durability == core.DurabilityNone {
		p.owner.Advanced(p.Log)
	}
	return nil
}

// count adds an appended batch to the statistics.
func (p *appender) count(records, bytes int64) {
	p.Stats.MessagesIn += records
	p.Stats.BytesIn += bytes
	p.Shard.Stats.MessagesIn += records
	p.Shard.Stats.BytesIn += bytes
	p.acker.appendedBytes += bytes
}

// validate validates a batch against the topic's configuration.
func (p *appender) validate(batch proto.Batch) *proto.Error {
	m, config := p.Shard, &p.Topic.Config
	if p.kind&kindsCoordinator != 0 {
		return errInternalTopic(p.Topic)
	}
	if limit := config.MessageBytesMax; int64(len(batch)) > int64(limit) {
		err := proto.CodeBatchTooLarge.Errorf("the batch is %d bytes, but topic %s allows at most %d (max.message.bytes)",
			len(batch), p.TopicLabel(), limit)
		err.Limit = uint64(limit)
		return err
	}
	if count := int(batch.Count()); count > m.Options.BatchRecordsMax {
		return proto.CodeInvalidRequest.Errorf("the batch has %d messages, but the broker allows at most %d (producer.max-batch-size)",
			count, m.Options.BatchRecordsMax)
	}
	if config.Timestamp == core.TimestampCreate {
		newest := batch.MaxTimestamp()
		ahead := int64(config.TimestampAheadMax / time.Millisecond)
		if now := m.WallMillis(); newest > now && newest-now > ahead {
			err := proto.CodeInvalidTimestamp.Errorf(
				"timestamp %s is too far ahead of the broker's clock (%s): topic %s allows at most %s (message.timestamp.ahead.max.ms)",
				core.FormatTime(newest), core.FormatTime(now), p.TopicLabel(),
				core.FormatDuration(config.TimestampAheadMax))
			err.Limit = uint64(ahead)
			return err
		}
		if newest < 0 || batch.BaseTimestamp() < 0 {
			return proto.CodeInvalidTimestamp.Errorf("the batch has a negative timestamp (base %d, maximum %d)",
				batch.BaseTimestamp(), newest)
		}
	}
	return nil
}

// entry fills in the shard's single reusable entry. Fields are set in place, because copying a
// struct literal would stall on the preceding stores to the batch.
func (p *appender) entry(r *mail.Request, level core.Durability, span uint32,
	maxTimestamp int64) *segment.Entry {
	e := &p.Shard.Entry
	e.Slab, e.Start, e.Bytes = r.Slab, r.Start, r.Bytes
	e.Span, e.MaxTimestamp, e.RecordsCRC = span, maxTimestamp, r.RecordsCRC
	e.Level, e.AppendTime, e.Reserve = level, p.Shard.Stamp, false
	return e
}

// appendError converts a store error to a protocol error.
func appendError(err error) *proto.Error {
	if refusal, is := err.(*proto.Error); is {
		return refusal
	}
	if errors.Is(err, segment.ErrEntryTooLarge) {
		e := proto.CodeBatchTooLarge.Errorf("the batch is too large to store: the limit is %d bytes",
			core.BatchBytesMax)
		e.Limit = core.BatchBytesMax
		return e
	}
	return port.StorageError(err)
}

// ackDuplicate responds to a duplicate with its original's base offset, but only once the original
// has reached the topic's durability level.
func (p *appender) ackDuplicate(r *mail.Request, original, span core.Offset) {
	p.acker.counts.Duplicates++
	a := p.acker.newAck(r)
	a.setDropped(p.ids.originalDuplicates(requestBatch(r), original))
	r.Slab.Release()
	a.base, a.nextOffset, a.duplicate = original, original+span, true
	p.acker.wait(a, r)
	p.owner.Advanced(p.Log) // the original may already be durable
}
