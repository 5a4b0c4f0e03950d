package window

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// A snapshot holds a window's durable state. Records at the end of the window that have no durable
// state are omitted, so that the snapshot does not depend on which records are currently claimed
// for delivery.
//
//	low varint | identity u64 | next sequence uvarint | records uvarint | runs that cover them
//	run  records uvarint | state u8 | attempts uvarint | if delayed: time varint
//	     | if dead-lettering: the first record's sequence uvarint (the others are consecutive)
//	     | if dead-lettering or dead: reason u8, text: length uvarint, bytes
//
// If there are dead records below low, the runs are followed by a count (uvarint) and that many
// ranges:
//
//	range  base minus the previous range's end: uvarint | records uvarint | attempts uvarint | reason u8, text
//
// Since core.LevelWindows, a run may have the state compactedRun, and then counts as one record in
// the header. The ranges, whose count may be 0, may be followed by the byte breakerOpenFlag.
//
// From core.LevelSafeguards on, that byte may also have lastErrorsFlag. A count follows then, and
// that many last errors:
//
//	error  offset minus the previous error's offset: uvarint | reason u8, text
//
// From core.LevelProgress on, a 0 may precede that count. The texts are then numbered from 0, and each is stored once:
//
//	error  offset minus the previous error's offset: uvarint | text's number uvarint | if new: length uvarint, bytes
//
// From core.LevelTransactions on, a run may have the state Reserved.
//
// A sparse window stores the complement of low, and entries instead of runs (sparse_snapshot.go).
//
// From core.LevelJobs on, the flags may have handOffsFlag. The last errors are then followed by a count,
// and that many stored leases:
//
//	lease  offset minus the previous lease's offset: uvarint | until varint | token u64 | reason u8, member
//
// With partitionsFlag, Partitions follows as a uvarint. With failuresFlag, Failures is next:
//
//	since uvarint | unknown below uvarint | ranges uvarint | for each: gap before it, length and failed jobs as uvarints
//
// With keyFilterFlag, KeyFilter follows:
//
//	below uvarint | log2 of the number of words u8 | words u32
//
// From core.LevelOperations on, the flags may have spansFlag. A count and that many Spans follow, all as uvarints:
//
//	span  gap before it | length | jobs | base | next minus base
//
// With filtersFlag, the snapshot ends with a count and that many Filters:
//
//	filter  from uvarint | until uvarint | text: length uvarint, bytes

const (
	compactedRun    = 0x80 | Settled
	breakerOpenFlag = 1
	lastErrorsFlag  = 2
	handOffsFlag    = 4
	partitionsFlag  = 8
	failuresFlag    = 16
	keyFilterFlag   = 32
	spansFlag       = 64
	filtersFlag     = 128
)

// durable is the part of a record's state that a snapshot stores.
type durable struct {
	state    State
	history  history
	attempts uint16
	at       int64
	reason   Reason
	text     string
}

func (w *Window) durable(i slot) durable {
	r := w.peek(i)
	d := durable{state: r.state, attempts: r.attempts}
	switch r.state {
	case Settled:
		d.attempts = 0
	case Delayed, DeadLettering:
		d.at = r.at
	}
	if !r.state.ended() {
		d.history = w.history(i)
	}
	d.reason, d.text = w.causes.of(r)
	return d
}

// restore appends a record with a durable state.
func (w *Window) restore(d durable) {
	i, r := w.push()
	r.attempts, r.at = d.attempts, d.at
	if d.history != 0 {
		w.setHistory(i, d.history)
	}
	if d.state == DeadLettering || d.state == Dead {
		r.tag = w.causes.add(d.reason, d.text, 1)
	}
	if d.state == Delayed {
		w.setDelay(i, d.at)
	}
	w.set(i, r, d.state, free, d.state == Available)
}

const (
	// RecordBytes is the maximum size of a record in a snapshot, excluding its text. A run of one
	// record takes up to 1+1+3+7+1+2 bytes.
	RecordBytes = 16
	// headerBytes is the maximum size of a snapshot's header: 10+8+7+3 bytes.
	headerBytes = 28
	// partitionsBytes is the maximum size of Partitions, with the flags and an empty list of ranges.
	partitionsBytes = 5 + 1 + 1
)

// Bytes returns an upper bound on the snapshot's size.
func (w *Window) Bytes() int {
	bytes := headerBytes + w.DeadRangeBytes() + w.TextBytes() + len(w.Spans)*ArchiveSpanBytes + w.Filters.Bytes()
	if w.Sparse {
		return bytes + w.entriesBytes() + partitionsBytes + failuresBytes + w.KeyFilter.Bytes()
	}
	return bytes + RecordBytes*w.Size()
}

// durableEnd returns the slot and the offset after the last record that has a durable state or that the
// key filter covers.
func (w *Window) durableEnd() (end slot, next int64) {
	end, next = w.high, w.next
	for end > w.low && next > w.KeyFilter.Below && w.at(end-1).offset == next-1 && w.durable(end-1) == (durable{}) {
		end, next = end-1, next-1
	}
	return end, next
}

// AppendSnapshot appends the window to b.
func (w *Window) AppendSnapshot(b []byte) []byte {
	end, next := w.durableEnd()
	low := w.Start()
	if w.Sparse {
		low = ^low
	}
	b = binary.BigEndian.AppendUint64(binary.AppendVarint(b, low), w.identity)
	if b = binary.AppendUvarint(b, w.nextSequence); w.Sparse {
		b = w.appendEntries(b, end, next)
	} else {
		b = w.appendRuns(b, end)
	}
	if b = w.encodeDeadRanges(b); w.flags() != 0 {
		b = append(b, w.flags())
	}
	if w.HasLastErrors() {
		b = w.errors.append(b)
	}
	if w.handOffs.bytes > 0 {
		b = w.handOffs.append(b)
	}
	if w.Partitions > 0 {
		b = binary.AppendUvarint(b, uint64(w.Partitions))
	}
	if w.flags()&failuresFlag != 0 {
		b = w.Failures.append(b)
	}
	if w.KeyFilter.words != nil {
		b = w.KeyFilter.append(b)
	}
	if len(w.Spans) > 0 {
		b = w.Spans.append(b)
	}
	if len(w.Filters) > 0 {
		b = w.Filters.append(b)
	}
	return b
}

// width returns the number of records that a slot stands for in a window that is not sparse.
func (w *Window) width(i slot) int64 { return w.offsetOf(i+1) - w.offsetOf(i) }

// appendRuns appends the slots below end.
func (w *Window) appendRuns(b []byte, end slot) []byte {
	b = binary.AppendUvarint(b, uint64(end-w.low))
	for i := w.low; i < end; {
		first := w.durable(i)
		if w.width(i) > 1 {
			first.state = compactedRun
		}
		base, d := w.offsetOf(i), first
		for i++; i < end; i++ {
			d = d.repeated()
			if w.durable(i) != d || w.width(i) > 1 {
				break
			}
		}
		b = binary.AppendUvarint(b, uint64(w.offsetOf(i)-base))
		b = append(b, byte(first.state))
		b = binary.AppendUvarint(b, uint64(first.attempts))
		switch first.state {
		case Delayed:
			b = binary.AppendVarint(b, first.at)
		case DeadLettering:
			b = binary.AppendUvarint(b, uint64(first.at))
		}
		if first.state == DeadLettering || first.state == Dead {
			b = appendReason(b, first.reason, first.text)
		}
	}
	return b
}

func (w *Window) flags() (flags byte) {
	if w.BreakerOpen {
		flags |= breakerOpenFlag
	}
	if w.HasLastErrors() {
		flags |= lastErrorsFlag
	}
	if w.handOffs.bytes > 0 {
		flags |= handOffsFlag
	}
	if w.Partitions > 0 {
		flags |= partitionsFlag
	}
	if w.Failures.unknownBelow > 0 || len(w.Failures.ranges) > 0 {
		flags |= failuresFlag
	}
	if w.KeyFilter.words != nil {
		flags |= keyFilterFlag
	}
	if len(w.Spans) > 0 {
		flags |= spansFlag
	}
	if len(w.Filters) > 0 {
		flags |= filtersFlag
	}
	return flags
}

// Restore decodes a window written by AppendSnapshot.
func Restore(b []byte) (*Window, error) {
	r := reader{b: b}
	low := r.varint()
	sparse := low < 0
	if sparse {
		low = ^low
	}
	if low > math.MaxInt64-core.QueueWindowMax {
		r.fail(fmt.Errorf("the window's start offset %d is out of range", low))
	}
	w := New(low, r.u64())
	w.nextSequence = r.uvarint(timeMax)
	if w.Sparse = sparse; sparse {
		w.readEntries(&r)
	} else {
		w.readRuns(&r)
	}
	if r.err == nil && len(r.b) > 0 {
		w.decodeDeadRanges(&r)
	}
	if len(r.b) > 0 && r.b[0] != 0 {
		flags := r.u8()
		if w.BreakerOpen = flags&breakerOpenFlag != 0; flags&lastErrorsFlag != 0 {
			w.readLastErrors(&r)
		}
		if flags&handOffsFlag != 0 {
			w.readHandOffs(&r)
		}
		if flags&partitionsFlag != 0 {
			w.Partitions = uint32(r.uvarint(math.MaxUint32))
		}
		if flags&failuresFlag != 0 && sparse {
			w.Failures.read(&r)
		}
		if flags&keyFilterFlag != 0 && sparse {
			w.KeyFilter.read(&r, w.next)
		}
		if flags&spansFlag != 0 {
			w.Spans = r.spans()
		}
		if flags&filtersFlag != 0 {
			w.Filters = r.filters()
		}
	}
	if len(r.b) > 0 {
		r.fail(fmt.Errorf("%d bytes behind its end", len(r.b)))
	}
	if r.err != nil {
		return nil, fmt.Errorf("queue state of %d bytes: %w", len(b), r.err)
	}
	if w.queueDeadLettering(); sparse {
		w.advance()
	}
	return w, nil
}

// readRuns reads what appendRuns writes.
func (w *Window) readRuns(r *reader) {
	for left := int64(r.uvarint(core.QueueWindowMax)); left > 0 && r.err == nil; {
		n := int64(r.uvarint(math.MaxInt64))
		d := durable{state: State(r.u8()), attempts: uint16(r.uvarint(AttemptsMax))}
		var slotless int64
		if d.state == compactedRun && n > 1 && n < math.MaxInt64-core.QueueWindowMax-w.High() {
			n, slotless, d.state = 1, n-1, Settled
		}
		switch d.state {
		case Available, Settled, Dead, Reserved:
		case Delayed:
			d.at = r.time()
		case DeadLettering:
			d.at = int64(r.uvarint(timeMax))
			if uint64(d.at+n) > w.nextSequence {
				r.fail(fmt.Errorf("a job that is being dead-lettered has sequence number %d, but the group has issued only %d", d.at,
					w.nextSequence))
			}
		default:
			r.fail(fmt.Errorf("found a record in state %d, which is invalid", d.state))
		}
		if d.state == DeadLettering || d.state == Dead {
			d.reason, d.text = r.reason()
		}
		if n == 0 || n > left {
			r.fail(fmt.Errorf("a run has an invalid length of %d records (the window has %d left)", n, left))
		}
		for ; n > 0 && r.err == nil; n-- {
			if d.state == Settled && w.high == w.low {
				r.fail(fmt.Errorf("the window starts at a record that is already finished"))
				break
			}
			w.restore(d)
			d = d.repeated()
			left--
		}
		w.next += slotless
	}
}

// queueDeadLettering queues the restored records being dead-lettered by sequence number.
func (w *Window) queueDeadLettering() {
	deadLettering := make([]slot, 0, w.DeadLettering())
	for i := w.low; len(deadLettering) < cap(deadLettering); i++ {
		if w.at(i).state == DeadLettering {
			deadLettering = append(deadLettering, i)
		}
	}
	slices.SortFunc(deadLettering, func(a, b slot) int { return cmp.Compare(w.at(a).at, w.at(b).at) })
	for _, i := range deadLettering {
		w.deadLettering.push(w.offsetOf(i))
	}
}
