package shard

import (
	"errors"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/port"
	"github.com/pulsemq/pulsemq/shard/producer"
)

// appender puts batches into the log of one partition. Each port.Source has its own checks and its own
// kind of response, and all of them share admit and store.
type appender struct {
	*partitionState
	acker *acker
	owner interface{ Advanced(*segment.Log) } // notified when a batch may be acked immediately
	room  queueRoom
}

func requestBatch(r *mail.Request) proto.Batch {
	return proto.Batch(r.Slab.Bytes[r.Start : r.Start+r.Bytes])
}

// appendBatch checks a request's batch, and appends it to the log unless it is a duplicate. After an
// error, the caller still owns the slab.
func (p *appender) appendBatch(r *mail.Request) *proto.Error {
	batch := requestBatch(r)
	b := p.Shard.Describe(batch, port.FromProducer)
	if err := p.check(r, batch, b); err != nil {
		return err
	}
	if b.Duplicate {
		p.acker.counts.Duplicates++
		r.Slab.Release()
	} else if b.Source == port.FromTransaction && p.divertsReplay(r, batch) {
		return nil
	} else if err := p.admit(batch, b); err != nil {
		return err
	} else if err := p.store(batch, p.entry(r, b), b); err != nil {
		return appendError(err)
	}
	if b.Source == port.FromTransaction {
		// The memory is released without the coordinator, so that a slow one does not use up the quota.
		if !b.Duplicate {
			p.acker.wait(r, b)
		}
		p.transactions().Await(r, b, p.acker)
		return nil
	}
	// A duplicate gets its original's base offset, but only once the original is durable enough.
	if p.acker.wait(r, b); b.Duplicate || p.Topic.Config.Durability == core.DurabilityNone {
		p.owner.Advanced(p.Log) // it may be already
	}
	return nil
}

// check finds a batch's source, and checks the batch against the topic and that source's earlier
// batches. If the batch is a retry, it sets b.Duplicate and b.Base.
func (p *appender) check(r *mail.Request, batch proto.Batch, b *port.Batch) *proto.Error {
	if r.Mirrored || p.Topic.Config.Mirror {
		b.Source = port.FromMirror
		return p.checkMirrored(r, batch, b)
	}
	if err := p.validate(batch); err != nil {
		return err
	}
	if b.Producer >= core.DeadLetterProducerMin {
		return errBrokerProducer
	}
	if r.Body != nil || b.Producer.Transactional() {
		if err := p.checkTransactional(r, batch, b); b.Source == port.FromTransaction {
			return err
		}
	}
	if batch.HasAttributes() && p.kind != kindSchedule {
		if err := producer.CheckAttributes(&p.Shard.Records, batch); err != nil {
			return err
		}
	}
	if batch.ProducerID() == proto.ProducerIDNone {
		return nil
	}
	verdict, original, err := p.producers.Check(b.BatchHeader, r.AnySequence)
	if verdict == producer.Duplicate {
		b.Duplicate, b.Base, b.Dropped = true, original, p.ids.OriginalDuplicates(batch, original)
	}
	return err
}

// checkMirrored is check for a mirrored batch or a mirror topic. Offsets make such batches idempotent,
// so the partition keeps no state for a mirror. See ADR 25.
func (p *appender) checkMirrored(r *mail.Request, batch proto.Batch, b *port.Batch) *proto.Error {
	switch {
	case !r.Mirrored:
		return p.checkReadOnly(r, batch, b)
	case !p.Topic.Config.Mirror || p.kind != kindData:
		return mail.NotMirror(p.Topic)
	case port.Demoted(p.Topic):
		return proto.CodeInvalidRequest.Errorf("topic %s is demoted, so a mirror must take it over before it writes to it", p.TopicLabel())
	}
	end := p.Replica.LogEndOffset()
	b.Base = core.Offset(batch.BaseOffset())
	if b.Duplicate = b.Next() <= end; !b.Duplicate && b.Base != end {
		return proto.CodeOutOfOrderSequence.Errorf(
			"the batch has offsets %d to %d, but the next offset of partition %d of topic %s is %d",
			b.Base, b.Next()-1, p.Number, p.TopicLabel(), end)
	}
	return nil
}

// checkReadOnly rejects a producer's batch for a mirror topic, unless it is the retry of one that was stored before
// the topic was demoted. After an error, the application would send that batch again at the other site.
func (p *appender) checkReadOnly(r *mail.Request, batch proto.Batch, b *port.Batch) *proto.Error {
	idempotent := batch.ProducerID() != proto.ProducerIDNone && b.Producer < core.DeadLetterProducerMin &&
		r.Body == nil && !b.Producer.Transactional()
	if !idempotent || !port.Demoted(p.Topic) || batch.HasAttributes() && producer.CheckAttributes(&p.Shard.Records, batch) != nil {
		return port.MirrorTopic(p.Topic)
	}
	switch verdict, original, err := p.producers.Check(b.BatchHeader, r.AnySequence); {
	case verdict == producer.Duplicate:
		b.Source = port.FromProducer
		b.Duplicate, b.Base, b.Dropped = true, original, p.ids.OriginalDuplicates(batch, original)
		return nil
	case err != nil && err.Code == proto.CodeDuplicateSequence:
		return err
	}
	return port.MirrorTopic(p.Topic)
}

// admit returns an error if there is no room or memory for a batch, or a part rejects it.
func (p *appender) admit(batch proto.Batch, b *port.Batch) *proto.Error {
	if err := p.checkRoom(b); err != nil {
		return err
	}
	err := p.Shard.Admit(p.PendingBytes, b.Bytes)
	for i := 0; err == nil && i < len(p.gates); i++ {
		err = p.gates[i].AdmitBatch(batch, b)
	}
	if err == nil && int64(b.Producer) != proto.ProducerIDNone {
		return p.producers.Reserve(&p.Partition, b)
	}
	return err
}

// store sets an admitted batch's timestamps, appends it, tells the parts and counts it. Unless it
// fails, the store then owns the batch and its slab.
func (p *appender) store(batch proto.Batch, e *segment.Entry, b *port.Batch) error {
	switch e.MaxTimestamp = batch.MaxTimestamp(); {
	case b.Source == port.FromMirror:
		if b.Records == 0 {
			e.MaxTimestamp = format.TimestampNone
		}
	case p.Topic.Config.Timestamp == core.TimestampAppend:
		b.AppendTime = p.Shard.WallMillis()
		e.MaxTimestamp = b.AppendTime
		batch.SetAppendTime(b.AppendTime)
	}
	if err := p.ids.Append(batch, e, b); err != nil {
		return err
	}
	p.announce(e.Flags, b.Base)
	for _, watcher := range p.watchers {
		watcher.BatchAppended(b)
	}
	records := b.Records - int64(len(b.Dropped))
	p.Stats.MessagesIn += records
	p.Stats.BytesIn += b.Bytes
	p.Shard.Stats.MessagesIn += records
	p.Shard.Stats.BytesIn += b.Bytes
	p.AppendedBytes += b.Bytes
	return nil
}

// entry fills in the shard's single reusable entry. Fields are set in place, because copying a
// struct literal would stall on the preceding stores to the batch.
func (p *appender) entry(r *mail.Request, b *port.Batch) *segment.Entry {
	e := &p.Shard.Entry
	e.Slab, e.Start, e.Bytes, e.Span, e.RecordsCRC = r.Slab, r.Start, r.Bytes, uint32(b.Span), r.RecordsCRC
	e.Level, e.Flags, e.AppendTime, e.Reserve = p.Topic.Config.Durability, 0, b.Stamp, false
	if b.Source == port.FromTransaction {
		e.Level, e.Flags = core.DurabilitySync, format.FrameTransactional
	}
	return e
}

// validate validates a batch against the topic's configuration.
func (p *appender) validate(batch proto.Batch) *proto.Error {
	m, config := p.Shard, &p.Topic.Config
	if p.kind&kindsCoordinator != 0 || core.IsArchiveTopic(p.Topic.Name) {
		return errInternalTopic(p.Topic)
	}
	if err := p.checkSize(batch); err != nil {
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

// checkSize enforces max.message.bytes. A scheduler enforces that of its destination topic instead.
func (p *appender) checkSize(batch proto.Batch) *proto.Error {
	if limit := p.Topic.Config.MessageBytesMax; int64(len(batch)) > int64(limit) && p.kind != kindSchedule &&
		(int64(len(batch)) > int64(limit)+proto.ReplayRoomBytes || !batch.IsReplay()) {
		err := proto.CodeBatchTooLarge.Errorf("the batch is %d bytes, but topic %s allows at most %d (max.message.bytes)",
			len(batch), p.TopicLabel(), limit)
		err.Limit = uint64(limit)
		return err
	}
	return nil
}

// appendError converts a store error to a protocol error.
func appendError(err error) *proto.Error {
	if errors.Is(err, segment.ErrEntryTooLarge) {
		e := proto.CodeBatchTooLarge.Errorf("the batch is too large to store: the limit is %d bytes",
			core.BatchBytesMax)
		e.Limit = core.BatchBytesMax
		return e
	}
	return port.StorageError(err)
}
