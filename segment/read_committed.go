package segment

import (
	"iter"

	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file removes the batches of aborted transactions from the result of a read.

// hideAborted applies Read.Aborted to a read's result, and reports whether the read has finished.
func (s *reads) hideAborted(r *Read) bool {
	if r.Err != nil {
		return true
	}
	r.hide(aborted.Filter{r.Aborted.Set()})
	return true
}

// batches iterates over the result. The batches were validated when they were stored.
func (r *Read) batches() iter.Seq[proto.Batch] {
	return func(yield func(proto.Batch) bool) {
		for _, rest := range r.Slices {
			for len(rest) > 0 {
				n := format.BatchLength(rest)
				if !yield(rest[:n]) {
					return
				}
				rest = rest[n:]
			}
		}
	}
}

// hide replaces each sequence of aborted batches with one empty batch. It copies nothing if no batch
// is aborted.
func (r *Read) hide(filter aborted.Filter) {
	if !filter.Overlaps(r.Offset, r.Next) {
		return
	}
	for batch := range r.batches() {
		if filter.Hides(batch) {
			r.AbortedBytes += len(batch)
		}
	}
	if r.AbortedBytes == 0 {
		return
	}
	out := make([]byte, 0, r.Bytes-r.AbortedBytes+proto.BatchHeaderBytes)
	keptBytes, keptNext := 0, int64(r.Offset) // after the last batch with records
	r.Records = 0
	for batch := range r.batches() {
		if batch.Count() == 0 || filter.Hides(batch) {
			out = proto.AppendEmptyBatch(out[:keptBytes], keptNext, batch.NextOffset(),
				batch.LeaderEpoch())
			continue
		}
		out = append(out, batch...)
		keptBytes, keptNext = len(out), batch.NextOffset()
		r.Records += int(batch.Count())
	}
	r.Replace(out)
}
