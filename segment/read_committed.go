package segment

import (
	"errors"
	"iter"
	"slices"

	"github.com/pulsemq/pulsemq/core"
	"github.com/pulsemq/pulsemq/proto"
	"github.com/pulsemq/pulsemq/segment/aborted"
	"github.com/pulsemq/pulsemq/segment/format"
)

// This file removes the batches of aborted transactions from the result of a read.

// errMarkerLost is the cause of a CorruptError for records that are intact themselves.
var errMarkerLost = errors.New("the outcome of their transaction is unknown, because a later part of the log is corrupt")

// hideAborted applies Read.Aborted to a read's result, and reports whether the read has finished.
// Otherwise the read's owner is called later.
func (s *reads) hideAborted(r *Read) bool {
	if r.Err != nil {
		return true
	}
	if r.Offset >= r.Aborted.CompleteFrom() {
		r.hide(aborted.Filter{r.Aborted.Set()})
		return true
	}
	o := s.oldPool.get()
	o.reads, o.read = s, r
	o.search.reset(r.Offset, r.Next)
	return o.step()
}

// oldRead is a read whose batches may be in ranges that the table has evicted.
type oldRead struct {
	reads   *reads
	read    *Read
	search  abortSearch
	loading *segment // pinned while its index loads
}

// step continues the search, and reports whether the read has finished. The table and the log start
// may have changed since the last step.
func (o *oldRead) step() bool {
	s, r, l := o.reads, o.read, o.read.Log
	until := r.transactionalEnd(r.Aborted.CompleteFrom())
	switch {
	case until == 0: // the table is enough
	case l.state == logDropped:
		return o.fail(ErrLogDropped)
	case l.swapping(), r.swaps != l.compaction.swaps: // compaction may have dropped the markers
		return o.fail(ErrStoreBusy)
	case r.tooEarly(): // the markers may have been removed
		return o.fail(&RangeError{Offset: r.Offset, Start: l.start, End: l.end})
	case r.Offset < l.firstStored(): // likewise; the retry reads from the bucket
		return o.fail(ErrStoreBusy)
	default:
		if g := o.search.advance(l, until, s.mono); g != nil {
			if s.count >= readsMax {
				return o.fail(ErrStoreBusy)
			}
			s.count++
			g.readers++
			o.loading = g
			s.indexes.await(g, o)
			return false
		}
	}
	o.search.filter = append(o.search.filter, r.Aborted.Set())
	if len(o.search.unknown) > 0 {
		if err := o.stopAtUnknown(until); err != nil {
			return o.fail(err)
		}
	}
	r.hide(o.search.filter)
	o.free()
	return true
}

// indexLoaded resumes the search.
func (o *oldRead) indexLoaded(err error) {
	s, r, g := o.reads, o.read, o.loading
	s.count--
	s.removals.unpin(g)
	if errors.Is(err, format.ErrSegmentUnreadable) {
		o.search.unreadable, err = g, s.awaitHeader(g, err)
	} else if err != nil {
		err = indexError(g, err)
	}
	if err != nil {
		o.fail(err)
	} else if !o.step() {
		return
	}
	r.Owner.ReadDone(r)
}

// fail discards the result and ends the read. It returns true, like a step that has finished.
func (o *oldRead) fail(err error) bool {
	r := o.read
	r.Release()
	r.Next, r.Err = r.Offset, err
	o.free()
	return true
}

func (o *oldRead) free() {
	o.read, o.loading = nil, nil
	o.search.reset(0, 0)
	o.reads.oldPool = append(o.reads.oldPool, o)
}

// stopAtUnknown ends the result before the first batch below until whose marker may be lost. If the
// result starts with such batches, it returns an error for them.
func (o *oldRead) stopAtUnknown(until core.Offset) error {
	r, q := o.read, &o.search
	var known []byte
	var lost format.OffsetRange // the first sequence of such batches
	var markerAt core.Offset
	records, term := 0, core.Term(0)
	for batch := range r.batches() {
		base, next := core.Offset(batch.BaseOffset()), core.Offset(batch.NextOffset())
		i := slices.IndexFunc(q.unknown, func(u format.OffsetRange) bool { return u.Overlaps(base, next) })
		if i >= 0 && next <= until && aborted.Transactional(batch) && !q.filter.Hides(batch) {
			if lost.Next == 0 {
				lost.First, markerAt = base, q.unknown[i].Next
			}
			lost.Next = next
			continue
		}
		if lost.Next > 0 {
			break
		}
		known = append(known, batch...)
		records, term = records+int(batch.Count()), core.Term(batch.LeaderEpoch())
	}
	if lost.Next == 0 {
		return nil
	}
	err := o.reads.awaitMarkers(r.Log)
	if err == nil {
		o.reads.recordLostMarker(r.Log, markerAt)
		err = o.reads.confirmedOnly(r, &CorruptError{Start: r.Offset, Next: lost.Next, Cause: errMarkerLost})
	}
	if len(known) == 0 {
		return err
	}
	r.Replace(known)
	r.Next, r.Term, r.Records, r.Expired = lost.First, term, records, min(r.Expired, lost.First)
	return nil
}

// transactionalEnd returns the end of the result's last transactional batch that ends at or below an
// offset, or 0 if there is none. It starts with the last slice, which usually has that batch.
func (r *Read) transactionalEnd(limit core.Offset) (end core.Offset) {
	for i := len(r.Slices) - 1; i >= 0 && end == 0; i-- {
		for batch := range batchesIn(r.Slices[i : i+1]) {
			if next := core.Offset(batch.NextOffset()); next <= limit && aborted.Transactional(batch) {
				end = next
			}
		}
	}
	return end
}

// batches iterates over the result. The batches were validated when they were stored.
func (r *Read) batches() iter.Seq[proto.Batch] { return batchesIn(r.Slices) }

func batchesIn(runs [][]byte) iter.Seq[proto.Batch] {
	return func(yield func(proto.Batch) bool) {
		for _, rest := range runs {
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
