package shard

import (
	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/ring/mail"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/segment/format"
	"github.com/pulsemq/pulsemq/shard/dedup"
	"github.com/pulsemq/pulsemq/shard/port"
)

// This file appends the batches of MIRROR requests. Their offsets make them idempotent, so the
// partition keeps no state for a mirror. See ADR 87.

// appendMirrored is appendBatch for a mirrored batch or a mirror topic.
func (p *appender) appendMirrored(r *mail.Request) *proto.Error {
	switch {
	case !r.Mirrored:
		return port.MirrorTopic(p.Topic)
	case !p.Topic.Config.Mirror || p.kind != kindData:
		return mail.NotMirror(p.Topic)
	}
	batch, end := requestBatch(r), p.Replica.LogEndOffset()
	base, next := core.Offset(batch.BaseOffset()), core.Offset(batch.NextOffset())
	switch {
	case next <= end:
		p.acker.counts.Duplicates++
		r.Slab.Release()
		p.ackMirrored(r, base, next, 0)
		return nil
	case base != end:
		return proto.CodeOutOfOrderSequence.Errorf(
			"the batch has offsets %d to %d, but the next offset of partition %d of topic %s is %d",
			base, next-1, p.Number, p.TopicLabel(), end)
	}
	bytes, records := int64(len(batch)), int64(batch.Count())
	if err := p.Shard.Admit(p.acker.pendingBytes, bytes); err != nil {
		return err
	}
	maxTimestamp := batch.MaxTimestamp()
	if records == 0 {
		maxTimestamp = format.TimestampNone
	}
	e := p.entry(r, p.Topic.Config.Durability, uint32(next-base), maxTimestamp)
	if err := p.ids.appendMirrored(batch, e); err != nil {
		return appendError(err)
	}
	p.count(records, bytes)
	p.ackMirrored(r, base, next, bytes)
	return nil
}

// ackMirrored responds once the log is durable enough up to next. A duplicate has no bytes.
func (p *appender) ackMirrored(r *mail.Request, base, next core.Offset, bytes int64) {
	a := p.acker.newAck(r)
	a.base, a.nextOffset, a.bytes, a.duplicate, a.mirrored = base, next, bytes, bytes == 0, true
	p.acker.wait(a, r)
	if a.duplicate || p.Topic.Config.Durability == core.DurabilityNone {
		p.owner.Advanced(p.Log)
	}
}

// appendMirrored is like append, but drops no messages, because the source has stored them all. It
// remembers their IDs as a follower does, so that deduplication continues after a promotion.
func (d *messageIDs) appendMirrored(batch proto.Batch, e *segment.Entry) error {
	p := d.partition
	attributes := batch.HasAttributes()
	var ids []byte
	if attributes && d.window() > 0 {
		ids = dedup.AppendExcerpt(nil, &p.Shard.Records, batch)
	}
	if _, err := p.Replica.Append(batch, e); err != nil || !attributes {
		return err
	}
	p.AttributesEnd = p.Replica.LogEndOffset()
	before := d.evictExpired()
	d.table.Replay(ids, p.Shard.Stamp)
	d.budget.usage.Add(p.Topic.ID, (d.table.Len()-before)*d.copies())
	d.budget.inUse.Store(true)
	return nil
}
