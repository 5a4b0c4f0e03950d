// Package expiry finds the records of a read that have expired, by their topic's TTL or by their
// own time, and hides them from stream readers. The log is not changed: retention removes them.
package expiry

import (
	"errors"
	"iter"
	"math"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment"
	"github.com/pulsemq/pulsemq/shard/port"
)

// Possible says without a look at its batches whether a read may have expired records or gaps.
func Possible(p *port.Partition, r *segment.Read) bool {
	return r.Offset < r.Expired || r.Offset < p.AttributesEnd && p.Topic.HeedsAttributes()
}

// Batches are those of a read.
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

// HasRecords is false for a read that is all gap.
func HasRecords(r *segment.Read) bool {
	for batch := range Batches(r) {
		if batch.Count() > 0 {
			return true
		}
	}
	return false
}

// DropEmpty takes the batches without records out of a read.
func DropEmpty(p *port.Partition, r *segment.Read) {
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
	p.Spent(empty)
	r.Replace(out)
}

// Expired says whether a record of a batch with attributes has expired by its own time.
func Expired(m *port.Shard, r *proto.Record) bool {
	a, _ := proto.AttributesOf(r.Headers)
	return a.Expired(m.WallMillis())
}

// Hide takes what has expired out of a read that has ended. To its reader the log looks compacted:
// batches have gaps, and one without records moves the reader over those that have none left.
func Hide(p *port.Partition, r *segment.Read) {
	switch {
	case p.Gone:
	case r.Err != nil:
		passRemoved(p, r)
	case Possible(p, r) && (r.Offset < r.Expired || anyExpired(p.Shard, r)):
		rewrite(p, r)
	}
}

// passRemoved moves a reader over what retention has removed since it had expired. Else it would
// depend on the moment whether a late reader goes on or is stopped.
func passRemoved(p *port.Partition, r *segment.Read) {
	var outside *segment.RangeError
	if !errors.As(r.Err, &outside) || r.Offset >= outside.Start ||
		!p.Topic.Config.RemovesOnlyExpired() {
		return
	}
	r.Release()
	r.Next, r.Term = outside.Start, math.MaxUint32 // as a leader epoch -1: not known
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

// rewrite replaces the batches of a read by copies without what has expired.
func rewrite(p *port.Partition, r *segment.Read) {
	var filter proto.BatchFilter
	var out []byte
	live := func(record *proto.Record) bool { return !Expired(p.Shard, record) }
	keptBytes, keptNext := 0, int64(r.Offset) // behind the last batch with records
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
			fallthrough // it is damaged, which its reader finds
		default:
			out = append(out, batch...)
		}
		if r.Hidden += int(batch.Count()) - count; count > 0 {
			keptBytes, keptNext = len(out), batch.NextOffset()
		} else {
			out = proto.AppendEmptyBatch(out[:keptBytes], keptNext, batch.NextOffset(),
				batch.LeaderEpoch())
		}
	}
	p.Spent(r.Bytes - len(out))
	r.Replace(out)
}
