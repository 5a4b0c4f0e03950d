// Package expiry finds the records in a read that have expired, by their topic's TTL or their own
// expiration time, and hides them from stream consumers. It does not change the log; retention
// deletes them.
package expiry

import (
	"errors"
	"iter"
	"math"
	"time"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// MayContainExpired reports whether a read may contain expired records or gaps, without inspecting
// it.
func MayContainExpired(p *port.Partition, r *segment.Read) bool {
	return r.Offset < r.Expired || r.Offset < p.AttributesEnd && p.Topic.HonorsAttributes()
}

// Batches iterates over a read's batches.
func Batches(r *segment.Read) iter.Seq[proto.Batch] {
	return func(yield func(proto.Batch) bool) {
		for _, rest := range r.Slices {
			for len(rest) > 0 {
				batch, after, err := proto.NextBatch(rest)
				core.Assert(err == nil, "a log read must return whole batches")
				if rest = after; !yield(batch) {
					return
				}
			}
		}
	}
}

// HasRecords reports whether any batch of a read has records.
func HasRecords(r *segment.Read) bool {
	for batch := range Batches(r) {
		if batch.Count() > 0 {
			return true
		}
	}
	return false
}

// DropEmpty removes the batches without records from a read.
func DropEmpty(r *segment.Read) {
	empty := 0
	for batch := range Batches(r) {
		if batch.Count() == 0 {
			empty += len(batch)
		}
	}
	if empty == 0 {
		return
	}
	out := make([]byte, 0, r.Bytes-empty)
	for batch := range Batches(r) {
		if batch.Count() > 0 {
			out = append(out, batch...)
		}
	}
	r.Replace(out)
}

// Expired reports whether a record in a batch with attributes is past its own expiration time. While
// the nodes of a cluster disagree on the time, it must be past that time by all of their clocks.
func Expired(m *port.Shard, r *proto.Record) bool {
	now := m.Wall
	if clock := m.Ports.ClusterClock; clock != nil {
		now -= clock.Disputed.Load()
	}
	a, _ := proto.AttributesOf(r.Headers)
	return a.Expired(now / int64(time.Millisecond))
}

// Filter removes expired records from a completed read. To the consumer, the log looks compacted:
// batches have gaps, and batches with no records left are replaced by an empty batch. In a compacted
// topic, a record that is past its own expiration time becomes a tombstone. A gap would make an older value
// of its key current again.
func Filter(p *port.Partition, r *segment.Read) {
	switch {
	case p.Retired:
	case r.Err != nil:
		skipDeleted(p, r)
	case MayContainExpired(p, r) && (r.Offset < r.Expired || anyExpired(p.Shard, r)):
		rewrite(p, r)
	}
}

// skipDeleted moves a reader past expired records that retention has deleted. Without it, a lagging
// reader would continue or get an error depending on whether retention had already run.
func skipDeleted(p *port.Partition, r *segment.Read) {
	var outside *segment.RangeError
	if !errors.As(r.Err, &outside) || r.Offset >= outside.Start ||
		!p.Topic.Config.RemovesOnlyExpired() || r.Offset < p.ExpiredFrom() {
		return
	}
	r.Release()
	r.Next, r.Term = outside.Start, math.MaxUint32 // leader epoch -1: unknown
	r.Slices = append(r.Slices, proto.AppendEmptyBatch(nil, int64(r.Offset), int64(r.Next), -1))
	r.Bytes = proto.BatchHeaderBytes
}

func anyExpired(m *port.Shard, r *segment.Read) bool {
	for batch := range Batches(r) {
		if !batch.HasAttributes() {
			continue
		}
		for m.Records.Reset(batch, core.DecompressedBytesMax); m.Records.Next(); {
			if Expired(m, m.Records.Record()) {
				return true
			}
		}
	}
	return false
}

// rewrite replaces a read's batches with copies that omit the expired records.
func rewrite(p *port.Partition, r *segment.Read) {
	filter := proto.BatchFilter{Tombstones: p.Topic.Config.Cleanup.Compacts()}
	var out []byte
	live := func(record *proto.Record) bool { return !Expired(p.Shard, record) }
	keptBytes, keptNext := 0, int64(r.Offset) // after the last batch with records
	for batch := range Batches(r) {
		count := int(batch.Count())
		switch {
		case batch.NextOffset() <= int64(r.Expired):
			count = 0
		case batch.HasAttributes():
			if cut, left, err := filter.Append(out, batch, core.DecompressedBytesMax,
				live); err == nil {
				out, count = cut, left
				break
			}
			fallthrough // the batch is corrupt, which the consumer detects
		default:
			out = append(out, batch...)
		}
		if r.Filtered += int(batch.Count()) - count; count > 0 {
			keptBytes, keptNext = len(out), batch.NextOffset()
		} else {
			out = proto.AppendEmptyBatch(out[:keptBytes], keptNext, batch.NextOffset(),
				batch.LeaderEpoch())
		}
	}
	p.ChargeRead(r.Bytes - len(out))
	r.Replace(out)
}
