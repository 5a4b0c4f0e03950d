package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
)

// A restore and its dry run both get their batches from this file. They differ only in where they send them.

const (
	// One send has at most about this many batches and bytes.
	sendBatchesMax = 512
	sendBytesMax   = 4 << 20

	// expiringBytesMax limits the records that get an expiration time, because they can't be compressed then.
	expiringBytesMax = 1 << 20
)

// errEnough ends the reading of a file early.
var errEnough = errors.New("the rest of the file is not needed")

// restoredPartition turns a partition's files into the batches that a restore stores.
type restoredPartition struct {
	*Partition
	job     *Job
	topic   *Topic
	number  uint32
	now     time.Time
	ttl     time.Duration
	deleted deletedKeys

	read    int64  // the offsets below this one have been read
	present Ranges // those of them that have a record after the restore

	records    proto.RecordIterator
	builder    proto.BatchBuilder
	base       int64 // of the builder's batch
	attributes bool  // the builder's batch has attributes
}

func (j *Job) restoredPartition(t *Topic, number uint32) (*restoredPartition, error) {
	deleted, err := j.deletedKeys(t, number)
	return &restoredPartition{Partition: &t.Partitions[number], job: j, topic: t, number: number, now: time.Now(),
		ttl: t.messageConfig().TTL, deleted: deleted}, err
}

// copyRange sends consecutive batches that cover exactly the offsets [from, to). Empty batches fill the gaps. The
// range of a later call must not begin before that of an earlier one has ended.
func (p *restoredPartition) copyRange(ctx context.Context, from, to int64, send func([]proto.Batch) error) error {
	out := sendBuffer{next: from, end: to, send: send}
	previous := int64(0)
	err := readBatches(p.job.files(), p.topic.file(p.job.Dir, int(p.number)), p.Partition, func(b proto.Batch) error {
		if b.BaseOffset() < previous || b.NextOffset() > p.Next {
			return fmt.Errorf("the backup is corrupt: the batch at offset %d is out of order", b.BaseOffset())
		}
		switch previous = b.NextOffset(); {
		case ctx.Err() != nil:
			return ctx.Err()
		case b.BaseOffset() >= to:
			return errEnough
		case b.NextOffset() <= p.read, p.LeftOut.contain(b.BaseOffset()):
			return nil
		}
		return p.convert(b, func(b proto.Batch) error {
			p.present.add(b.BaseOffset(), b.NextOffset())
			return out.add(b)
		})
	})
	if err != nil && err != errEnough {
		return err
	}
	p.read = to
	if err := out.skipTo(to); err != nil {
		return err
	}
	return out.flush()
}

// convert calls emit with the batches that replace one from the file. Each has consecutive records.
func (p *restoredPartition) convert(b proto.Batch, emit func(proto.Batch) error) error {
	if len(p.deleted) == 0 && p.ttl == core.DurationUnlimited {
		b.MarkStored()
		recoded, err := recode(b, p.restoredCodec())
		if err != nil {
			return err
		}
		return emit(recoded)
	}
	for p.records.Reset(b, recordBytesMax); p.records.Next(); {
		r := *p.records.Record()
		attributes, keep := p.applyTTL(&r, b.HasAttributes())
		if !keep || p.deleted.omits(&r) {
			continue
		}
		if count := int64(p.builder.Count()); count == 0 || r.Offset != p.base+count || attributes != p.attributes {
			if err := p.flush(emit); err != nil {
				return err
			}
			p.base, p.attributes = r.Offset, attributes
			if p.builder.Reset(proto.CodecNone); attributes {
				p.builder.UseAttributes()
			}
		}
		if err := p.builder.Append(&r); err != nil {
			return err
		}
	}
	if err := p.records.Err(); err != nil {
		return err
	}
	return p.flush(emit)
}

func (p *restoredPartition) flush(emit func(proto.Batch) error) error {
	if p.builder.Count() == 0 {
		return nil
	}
	built, err := p.builder.Build()
	if err != nil {
		return err
	}
	b := slices.Clone(built)
	p.builder.Reset(proto.CodecNone)
	b.SetBaseOffset(p.base)
	if b.MarkStored(); !p.attributes {
		if b, err = compress(b, p.restoredCodec()); err != nil {
			return err
		}
	}
	return emit(b)
}

// applyTTL gives a record the expiration time that the topic's TTL gave it at the source, because the broker counts
// that TTL from the restore. A record that can't have attributes is kept only if it has not expired yet. The
// attributes argument and result say whether the record's attributes are in effect.
func (p *restoredPartition) applyTTL(r *proto.Record, attributes bool) (_, keep bool) {
	if p.ttl == core.DurationUnlimited {
		return attributes, true
	}
	expires := p.topic.storedBy(p.number, r).Add(p.ttl)
	if !attributes && kindOf(r.Headers) != attributesNone || recordBytes(r) > expiringBytesMax {
		return attributes, expires.After(p.now)
	}
	at := min(expires.UnixMilli(), proto.AttributeMsMax)
	if own, _ := proto.AttributesOf(r.Headers); own.ExpiresAt == 0 || own.ExpiresAt > at {
		others := slices.DeleteFunc(slices.Clone(r.Headers), func(h proto.Header) bool { return string(h.Key) == proto.HeaderExpiresAt })
		r.Headers = append(others, proto.Header{Key: []byte(proto.HeaderExpiresAt), Value: strconv.AppendInt(nil, at, 10)})
	}
	return true, true
}

func recordBytes(r *proto.Record) int { return new(proto.BatchBuilder).BytesWith(r) }

// sendBuffer collects the batches for the offsets [next, end), and sends them in groups.
type sendBuffer struct {
	next, end int64
	send      func([]proto.Batch) error
	batches   []proto.Batch
	bytes     int
}

// add takes the part of a batch that is within the range.
func (s *sendBuffer) add(b proto.Batch) (err error) {
	base, next := max(b.BaseOffset(), s.next), min(b.NextOffset(), s.end)
	if base >= next {
		return nil
	}
	if next-base < b.NextOffset()-b.BaseOffset() {
		if b, err = b.AppendRange(nil, base, next, recordBytesMax); err != nil {
			return err
		}
	}
	if err := s.skipTo(base); err != nil {
		return err
	}
	return s.append(b)
}

// skipTo fills the gap below an offset.
func (s *sendBuffer) skipTo(offset int64) (err error) {
	for s.next < offset && err == nil {
		err = s.append(proto.AppendEmptyBatch(nil, s.next, min(offset, s.next+math.MaxInt32), -1))
	}
	return err
}

func (s *sendBuffer) append(b proto.Batch) error {
	if err := checkStorable(b); err != nil {
		return err
	}
	s.batches, s.bytes, s.next = append(s.batches, b), s.bytes+len(b), b.NextOffset()
	if len(s.batches) < sendBatchesMax && s.bytes < sendBytesMax {
		return nil
	}
	return s.flush()
}

func (s *sendBuffer) flush() error {
	batches := s.batches
	s.batches, s.bytes = nil, 0
	return s.send(batches)
}

// checkStorable makes the checks with which any broker accepts a mirrored batch.
func checkStorable(b proto.Batch) error {
	err := checkSize(b)
	if err == nil {
		err = proto.ValidateMirroredHeader(b, len(b))
	}
	if err == nil {
		err = b.ValidateMirroredRecords()
	}
	if err != nil {
		return fmt.Errorf("the batch at offset %d can't be restored: %w", b.BaseOffset(), err)
	}
	return nil
}

func checkSize(b proto.Batch) error {
	if len(b) > core.BatchBytesMax {
		return fmt.Errorf("it has %d bytes, but a broker accepts at most %d", len(b), core.BatchBytesMax)
	}
	return nil
}

// logStart returns the partition's first offset after the restore.
func (p *Partition) logStart() (start int64) { return p.Lost.skip(0) }
