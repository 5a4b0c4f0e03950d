package window

import (
	"encoding/binary"
	"math"
	"slices"
	"sort"

	"github.com/pulsemq/pulsemq/core"
)

const (
	failureRangeBytes = 3 * 9
	// failuresBytes is the maximum size of Failures in a snapshot, without extraBytes.
	failuresBytes = 2*9 + 1 + core.QueueFailureRangesMin*failureRangeBytes
	// extraRangeBytes includes a share of the longer count.
	extraRangeBytes = failureRangeBytes + 1
	// failuresReserved is the part of a partition's budget for error text that extra ranges may not use.
	failuresReserved = core.QueueTextBytesMax / 4
)

// FailureRange counts the jobs in [Base, Next) that have failed permanently.
type FailureRange struct{ Base, Next, Jobs int64 }

// Failures summarizes which finished jobs may have failed, so that a lookup never mistakes a job whose
// dead letter is gone for one that is done (ADR 19).
//
// Invariant: the ranges are sorted, don't overlap, and cover every failed job from unknownBelow on.
type Failures struct {
	unknownBelow int64 // the group skipped the earlier jobs, or finished them before it kept this summary
	Since        int64 // the time of the first failure, in milliseconds
	ranges       []FailureRange
}

// Skip records that the outcomes are unknown for all jobs that a window has reached.
func (f *Failures) Skip(w *Window) {
	_, next := w.durableEnd()
	f.unknownBelow = max(f.unknownBelow, next)
}

// extraBytes returns the size of the ranges beyond the default number. They count as error text.
func (f *Failures) extraBytes() int {
	return max(0, len(f.ranges)-core.QueueFailureRangesMin) * extraRangeBytes
}

// RangesAllowed returns how many of the wanted ranges the summary may have, given the room for error text.
func (f *Failures) RangesAllowed(wanted int64, room int) int {
	affordable := max(len(f.ranges), core.QueueFailureRangesMin) + max(0, room-failuresReserved)/extraRangeBytes
	return int(min(wanted, int64(affordable), core.QueueFailureRangesMax))
}

// Around returns the range that contains an offset. Its Jobs is 0 if the job has not failed, and -1 if
// nothing is known about it.
func (f *Failures) Around(offset int64) FailureRange {
	if offset < f.unknownBelow {
		return FailureRange{Jobs: -1}
	}
	if i, found := f.find(offset); found {
		return f.ranges[i]
	}
	return FailureRange{}
}

func (f *Failures) find(offset int64) (int, bool) {
	i := sort.Search(len(f.ranges), func(i int) bool { return f.ranges[i].Next > offset })
	return i, i < len(f.ranges) && f.ranges[i].Base <= offset
}

// Apply counts the jobs that an op is about to fail, requeue or archive in a window, at a time in
// milliseconds. An archived job no longer counts, because a lookup finds it. The summary doesn't grow beyond
// rangesMax, or the default if that is higher.
func (f *Failures) Apply(w *Window, op *Op, now int64, rangesMax int) {
	if op.Kind == Import {
		f.unknownBelow = max(f.unknownBelow, op.Next)
	}
	fails := op.Fails()
	if !fails && op.Kind != Requeue && op.Kind != Archive {
		return
	}
	if len(f.ranges) == 0 {
		f.Since = max(0, now)
	}
	for offset := max(op.Base, f.unknownBelow); offset < op.Next && offset-op.Base < sparseSizeMax; offset++ {
		switch i, found := f.find(offset); {
		case fails && offset < w.High() && !w.Pending(offset): // it has ended before
		case found && !fails:
			if f.ranges[i].Jobs--; f.ranges[i].Jobs <= 0 {
				f.ranges = slices.Delete(f.ranges, i, i+1)
			}
		case found:
			f.ranges[i].Jobs++
		case fails:
			f.ranges = slices.Insert(f.ranges, i, FailureRange{offset, offset + 1, 1})
			if len(f.ranges) > max(rangesMax, core.QueueFailureRangesMin) {
				f.merge()
			}
		}
	}
}

// DeadIn returns the number of dead records in [base, next) that have a slot.
func (w *Window) DeadIn(base, next int64) (records int64) {
	for i, to := w.slots(base, next); i < to && w.byState[Dead] > 0; i++ {
		if w.peek(i).state == Dead {
			records++
		}
	}
	return records
}

// merge joins the two neighbors that are shortest for their age, so that recent jobs keep the most detail.
func (f *Failures) merge() {
	r := f.ranges
	best, least := 0, math.Inf(1)
	for i := range len(r) - 1 {
		if cost := float64(r[i+1].Next-r[i].Base) / float64(r[len(r)-1].Next-r[i].Base); cost < least {
			best, least = i, cost
		}
	}
	r[best].Next, r[best].Jobs = r[best+1].Next, r[best].Jobs+r[best+1].Jobs
	f.ranges = slices.Delete(r, best+1, best+2)
}

func (f *Failures) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(f.Since))
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(f.unknownBelow)), uint64(len(f.ranges)))
	previous := int64(0)
	for _, r := range f.ranges {
		for _, n := range [...]int64{r.Base - previous, r.Next - r.Base, r.Jobs} {
			b = binary.AppendUvarint(b, uint64(n))
		}
		previous = r.Next
	}
	return b
}

func (f *Failures) read(r *reader) {
	f.Since, f.unknownBelow = r.after(0), r.after(0)
	for n, next := r.uvarint(core.QueueFailureRangesMax), int64(0); n > 0; n-- {
		base := r.after(next)
		next = r.after(base)
		f.ranges = append(f.ranges, FailureRange{base, next, r.after(0)})
	}
}
