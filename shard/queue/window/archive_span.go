package window

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
)

// ArchiveSpanBytes is the maximum size of an ArchiveSpan in a snapshot, with its share of their count.
const ArchiveSpanBytes = 5*9 + 1

// ArchiveSpan is a part of a partition's archive in which each of the group's records is a dead job. The
// group's records outside its spans are obsolete.
type ArchiveSpan struct {
	From, To   int64 // offsets in the archive
	Jobs       int64
	Base, Next int64 // bounds of the jobs' original offsets
}

// Add counts the job with the given original offset.
func (s *ArchiveSpan) Add(offset int64) {
	if s.Jobs++; s.Jobs == 1 {
		s.Base, s.Next = offset, offset+1
	}
	s.Base, s.Next = min(s.Base, offset), max(s.Next, offset+1)
}

// ArchiveSpans are sorted and don't overlap. Copies of a window share them, so they are never modified.
type ArchiveSpans []ArchiveSpan

// Jobs returns the number of archived jobs.
func (list ArchiveSpans) Jobs() (jobs int64) {
	for i := range list {
		jobs += list[i].Jobs
	}
	return jobs
}

// From returns the spans that end after an offset in the archive.
func (list ArchiveSpans) From(at int64) ArchiveSpans {
	return list[sort.Search(len(list), func(i int) bool { return list[i].To > at }):]
}

// Find returns the first span that may have a job whose original offset is in [base, next).
func (list ArchiveSpans) Find(base, next int64) (ArchiveSpan, bool) {
	for _, s := range list {
		if s.Base < next && base < s.Next {
			return s, true
		}
	}
	return ArchiveSpan{}, false
}

// ReplaceSpans returns the op that replaces the spans in the archive offsets [from, to). The jobs that
// leave the archive have original offsets below ended, which is 0 if there are none.
func ReplaceSpans(from, to, ended int64, with ArchiveSpans) Op {
	b := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(from)), uint64(to-from))
	return Op{Kind: SetSpans, Next: ended, Text: string(with.append(b))}
}

// OnceStored turns an op from ReplaceSpans into a PlanRequeue, which waits for the given batch.
func (op Op) OnceStored(producer core.ProducerID, sequence int32) Op {
	op.Kind, op.Identity, op.Time = PlanRequeue, uint64(producer), int64(sequence)
	return op
}

// ReplacementFor returns the op that a PlanRequeue stands for, and whether it waits for the given batch.
func (op Op) ReplacementFor(producer core.ProducerID, sequence int32) (Op, bool) {
	return Op{Kind: SetSpans, Next: op.Next, Text: op.Text}, op.Identity == uint64(producer) && op.Time == int64(sequence)
}

var errSpans = errors.New("found an invalid span of archived jobs")

// parseReplacement decodes the text of a SetSpans op.
func parseReplacement(text string) (from, to int64, with ArchiveSpans, err error) {
	r := reader{b: []byte(text)}
	from = r.after(0)
	to = r.after(from)
	if with = r.spans(); len(r.b) > 0 || len(with) > 0 && (with[0].From < from || with[len(with)-1].To > to) {
		r.fail(errSpans)
	}
	return from, to, with, r.err
}

func (w *Window) setSpans(op *Op) {
	from, to, with, _ := parseReplacement(op.Text) // Parse has validated it
	after := w.Spans.From(from)
	before := w.Spans[:len(w.Spans)-len(after)]
	for len(after) > 0 && after[0].From < to {
		after = after[1:]
	}
	w.Spans = slices.Concat(before, with, after)
	w.Failures.unknownBelow = max(w.Failures.unknownBelow, op.Next)
}

func (list ArchiveSpans) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	var previous int64
	for _, s := range list {
		for _, n := range [...]int64{s.From - previous, s.To - s.From, s.Jobs, s.Base, s.Next - s.Base} {
			b = binary.AppendUvarint(b, uint64(n))
		}
		previous = s.To
	}
	return b
}

func (r *reader) spans() (list ArchiveSpans) {
	var s ArchiveSpan
	for n := r.uvarint(uint64(len(r.b))); n > 0 && r.err == nil; n-- {
		s.From = r.after(s.To)
		s.To, s.Jobs, s.Base = r.after(s.From), r.after(0), r.after(0)
		if s.Next = r.after(s.Base); s.To == s.From {
			r.fail(errSpans)
		}
		list = append(list, s)
	}
	return list
}

// after reads a number that is stored as its distance from n.
func (r *reader) after(n int64) int64 { return n + int64(r.uvarint(uint64(math.MaxInt64-n))) }

// Requeueable returns the number of dead records that have slots.
func (w *Window) Requeueable() int { return w.byState[Dead] }

// RequeueableIn returns the number of such records in [from, next).
func (w *Window) RequeueableIn(from, next int64) (records int64) {
	for i, to := w.slots(from, next); i < to && records < int64(w.Requeueable()); i++ {
		if w.isDead(i) {
			records++
		}
	}
	return records
}

// IsRequeueable reports whether TakeRequeueable would take a record.
func (w *Window) IsRequeueable(offset int64) bool {
	i, ok := w.lookup(offset)
	return ok && w.isDead(i)
}

// ListRequeueable returns up to limit such records in [from, next).
func (w *Window) ListRequeueable(from, next int64, limit int) (list []RecordInfo) {
	for i, to := w.slots(from, next); i < to && len(list) < min(limit, w.Requeueable()); i++ {
		if r := w.peek(i); r.state == Dead && r.mark == free {
			info := w.info(i, r)
			info.Reason, info.Text = w.causes.of(r)
			list = append(list, info)
		}
	}
	return list
}
