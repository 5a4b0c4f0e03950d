package window

import (
	"math"
	"math/bits"

	"github.com/pulsemq/pulsemq/core"
)

// State is a record's durable state.
type State uint8

const (
	// Available records can be leased unless they are marked.
	Available State = iota
	// Delayed records become available at a set time.
	Delayed
	// Settled records are finished.
	Settled
	// DeadLettering records are being dead-lettered.
	DeadLettering
	// Dead records are never delivered again.
	Dead
	// Reserved records were acknowledged in a transaction that has not ended (reserved.go).
	Reserved

	states
)

// ended reports whether the record will never be delivered to a worker again.
func (s State) ended() bool { return s >= Settled && s != Reserved }

// mark is a record's transient state. It exists only in memory.
type mark uint8

const (
	free       mark = iota
	claimed         // reserved for the delivery in tag, whose attempt count is not durable yet
	leased          // leased to the holder in tag until at
	settling        // leased, with an outcome being written to disk
	closing         // not leased, with an outcome being written to disk
	backingOff      // lost its lease, and is backing off until at

	marks
)

// record is a window's state for one record. It is kept to 16 bytes because there are many.
type record struct {
	// at is the deadline of a leased, settling or backingOff record, in monotonic nanoseconds.
	// Otherwise it is the end of a Delayed record's delay in milliseconds, or a DeadLettering
	// record's sequence number.
	at       int64
	tag      uint32 // a claim, a holder, or an index in causes
	attempts uint16
	state    State
	mark     mark
}

// ringMin is the minimum ring size, equal to one word of the bitmap.
const ringMin = 64

// Window tracks a group's progress in a partition.
//
// Invariants:
//   - low <= high, and the record at low is neither settled nor dead.
//   - The ready bitmap has a bit set for exactly the records that can be leased now.
//   - The first field is at or below the lowest of those records.
//   - The counters cover the records in [low, high).
type Window struct {
	// Since is the first offset of the window's priority level. Earlier records belong to a lower
	// level.
	Since int64

	// BreakerOpen is the last state of the group's circuit breaker that the partition learned.
	BreakerOpen bool

	low, high slot
	offsets   []int64  // first offset of each slot from low to the last compacted slot
	shift     int64    // offset minus slot number, for all later slots
	ring      []record // indexed by slot modulo its length, a power of two
	ready     []uint64 // bitmap, indexed like ring
	first     slot
	gate      *gate // nil while keys and priorities do not matter

	readyCount int
	byState    [states]int
	byMark     [marks]int
	waiting    int // delayed records that are not due yet

	identity      uint64
	nextSequence  uint64            // sequence numbers assigned to records being dead-lettered so far
	deadLettering core.Queue[int64] // offsets
	causes        causes
	errors        lastErrors

	deadRanges   []deadRange // dead records below low, ascending
	deadBelowLow int         // number of records in deadRanges

	tags     uint32 // the last claim tag issued
	leaseDue int64  // lower bound on lease deadlines; monotonic
	delayDue int64  // lower bound on the ends of delays; milliseconds
}

// never is a deadline that is never reached.
const never = math.MaxInt64

// New returns an empty window.
func New(low int64, identity uint64) *Window {
	return &Window{low: slot(low), high: slot(low), first: slot(low), identity: identity,
		leaseDue: never, delayDue: never}
}

// Low returns the offset below which every record is settled or dead.
func (w *Window) Low() int64 { return w.offsetOf(w.low) }

// High returns the offset at and after which no record has ever been leased.
func (w *Window) High() int64 { return int64(w.high) + w.shift }

// Records returns the number of records from Low to High. A compacted run counts as one.
func (w *Window) Records() int { return int(w.high - w.low) }

// Ready returns the number of records that can be leased now.
func (w *Window) Ready() int { return w.readyCount }

// Leased returns the number of records that are claimed, leased, being settled or held.
func (w *Window) Leased() int {
	return w.byMark[claimed] + w.byMark[leased] + w.byMark[settling] + w.byState[Reserved]
}

// Claims returns the number of records that are claimed but not delivered yet.
func (w *Window) Claims() int { return w.byMark[claimed] }

// Holders returns the set of holders that have leases.
func (w *Window) Holders() map[uint32]struct{} {
	holders := make(map[uint32]struct{})
	for i := w.low; i < w.high; i++ {
		if r := w.at(i); r.mark == leased || r.mark == settling {
			holders[r.tag] = struct{}{}
		}
	}
	return holders
}

// Delayed returns the number of records waiting for a delay or backoff to end.
func (w *Window) Delayed() int { return w.waiting + w.byMark[backingOff] }

// Dead returns the number of dead records, including those below low.
func (w *Window) Dead() int { return w.byState[Dead] + w.deadBelowLow }

// DeadLettering returns the number of records being dead-lettered.
func (w *Window) DeadLettering() int { return w.byState[DeadLettering] }

// Identity returns a number that distinguishes the window from earlier, deleted ones.
func (w *Window) Identity() uint64 { return w.identity }

// Restored is called when the log may have lost committed entries. It gives the window a new
// identity, derived from era, a number that rises with each such loss (see port.EraCounter).
func (w *Window) Restored(era int64) { w.identity = (w.identity + uint64(era)) * 0x9e3779b97f4a7c15 }

func (w *Window) at(i slot) *record { return &w.ring[int(i)&(len(w.ring)-1)] }

// set is the only way in which a record changes its state, its mark or its readiness.
func (w *Window) set(i slot, r *record, s State, m mark, ready bool) {
	delayed := r.state == Delayed && r.mark == free
	w.byState[r.state]--
	w.byState[s]++
	w.byMark[r.mark]--
	w.byMark[m]++
	r.state, r.mark = s, m
	var was bool
	if w.gate == nil {
		was = w.setReady(i, ready)
	} else {
		was = w.setGated(i, s, ready)
	}
	if delayed && !was {
		w.waiting--
	}
	if s == Delayed && m == free && !ready {
		w.waiting++
	}
}

// setReady sets whether a record can be claimed, and returns the previous value.
func (w *Window) setReady(i slot, ready bool) (was bool) {
	position := uint64(i) & uint64(len(w.ring)-1)
	bit := uint64(1) << (position % 64)
	was = w.ready[position/64]&bit != 0
	switch {
	case ready && !was:
		w.ready[position/64] |= bit
		w.readyCount++
		w.first = min(w.first, i)
	case !ready && was:
		w.ready[position/64] &^= bit
		w.readyCount--
	}
	return was
}

// isDelayed reports whether a record waits for its retry delay to end.
func (w *Window) isDelayed(i slot, r *record) bool {
	switch {
	case r.state != Delayed || r.mark != free:
		return false
	case w.gate != nil:
		return !w.gate.at(i).ready
	}
	position := uint64(i) & uint64(len(w.ring)-1)
	return w.ready[position/64]>>(position%64)&1 == 0
}

// nextReady returns the first leasable slot at or after i, or high if there is none.
func (w *Window) nextReady(i slot) slot {
	for i < w.high {
		position := uint64(i) & uint64(len(w.ring)-1)
		if word := w.ready[position/64] >> (position % 64); word != 0 {
			// Cap the result at high: in a full ring, the bits after the window's end in this word
			// can belong to the window's start.
			return min(i+slot(bits.TrailingZeros64(word)), w.high)
		}
		i += 64 - slot(position%64)
	}
	return w.high
}

// extendTo extends the window up to slot next.
func (w *Window) extendTo(next slot) {
	w.grow(int(next - w.low))
	for ; w.high < next; w.high++ {
		r := w.at(w.high)
		*r = record{}
		if w.gate != nil {
			*w.gate.at(w.high) = gated{}
		}
		w.byState[Available]++
		w.byMark[free]++
		w.set(w.high, r, Available, free, true)
	}
}

// grow enlarges the ring to hold the given number of records.
func (w *Window) grow(records int) {
	if records <= len(w.ring) {
		return
	}
	size := max(ringMin, len(w.ring))
	for size < records {
		size *= 2
	}
	if w.gate != nil {
		w.gate.grow(size, w.low, w.high)
	}
	was := *w
	w.ring, w.ready = make([]record, size), make([]uint64, size/64)
	for i := w.low; i < w.high; i++ {
		*w.at(i) = *was.at(i)
		from, to := uint64(i)&uint64(len(was.ring)-1), uint64(i)&uint64(size-1)
		w.ready[to/64] |= was.ready[from/64] >> (from % 64) & 1 << (to % 64)
	}
}

// Shrink frees the buffers of an empty window.
func (w *Window) Shrink() {
	if w.low == w.high {
		w.ring, w.ready, w.offsets = nil, nil, nil
		if w.gate != nil {
			w.gate.ring, w.gate.spare = nil, nil
		}
	}
}

// advance moves low past settled and dead records. Dead records are kept in deadRanges, where they
// block nothing.
func (w *Window) advance() {
	for w.low < w.high {
		r := w.at(w.low)
		if r.state != Settled && r.state != Dead {
			break
		}
		if r.state == Dead {
			w.addDead(w.Low(), r)
		}
		w.byState[r.state]--
		w.byMark[r.mark]--
		if w.low++; len(w.offsets) > 0 {
			w.offsets = w.offsets[1:]
		}
	}
	w.first = max(w.first, w.low)
}

// Apply applies a stored op. room is the number of bytes available for failure text. Text that does
// not fit is dropped.
func (w *Window) Apply(op *Op, room int) {
	switch op.Kind {
	case Begin, AddLevel:
		return
	case Compact:
		w.compact()
		return
	case OpenBreaker, CloseBreaker:
		w.BreakerOpen = op.Kind == OpenBreaker
		return
	}
	if op.Kind == Settle && op.Base < w.Low() {
		w.removeDead(op.Base, min(op.Next, w.Low()))
	}
	if op.Kind == Settle && op.Base <= w.Low() && op.Next > w.High() {
		w.settleAll(w.slotOf(op.Next))
		return
	}
	base, next := w.slotOf(op.Base), min(w.slotOf(op.Next), w.low+core.QueueWindowMax)
	if base >= next {
		return
	}
	w.extendTo(max(next, w.high))
	for i := base; i < next; i++ {
		r := w.at(i)
		if r.state == Settled || r.state == Reserved && op.Kind != Settle {
			continue
		}
		switch op.Kind {
		case Lease:
			w.lease(i, r, op.Attempts)
		case Settle:
			w.causes.drop(r)
			w.forgetError(i)
			w.set(i, r, Settled, free, false)
		case Retry:
			w.retry(i, r, op)
		case Fail:
			if w.retry(i, r, op); !r.state.ended() && r.attempts > 0 {
				room = w.errors.put(w.offsetOf(i), op.Text, room)
			}
		case MarkDeadLettering:
			if r.state != DeadLettering && r.state != Dead {
				room -= w.setCause(i, r, op, room)
				r.at = int64(w.nextSequence)
				w.nextSequence++
				w.set(i, r, DeadLettering, free, false)
				w.deadLettering.Push(w.offsetOf(i))
			}
		case MarkDead:
			room -= w.setCause(i, r, op, room)
			r.at = 0
			w.set(i, r, Dead, free, false)
		case Reserve:
			if !r.state.ended() {
				r.attempts, r.at, r.tag = op.Attempts, 0, NoHolder
				w.set(i, r, Reserved, free, false)
			}
		}
	}
	if (op.Kind == Settle || op.Kind == MarkDead) && base == w.low {
		w.advance()
	}
}

// lease stores a record's new attempt count. A record that is claimed stays claimed, because it has
// yet to be delivered.
func (w *Window) lease(i slot, r *record, attempts uint16) {
	if r.state == DeadLettering || r.state == Dead {
		return
	}
	r.attempts = attempts
	if r.mark == free {
		w.set(i, r, Available, free, true)
	} else {
		w.set(i, r, Available, r.mark, false)
	}
}

func (w *Window) retry(i slot, r *record, op *Op) {
	if r.state == DeadLettering || r.state == Dead {
		return
	}
	r.attempts, r.at, r.tag = op.Attempts, op.Time, 0
	if r.attempts == 0 {
		w.forgetError(i)
	}
	if op.Time == 0 {
		w.set(i, r, Available, free, true)
		return
	}
	w.set(i, r, Delayed, free, false)
	w.delayDue = min(w.delayDue, op.Time)
}

// setCause stores a record's failure reason and returns the bytes of text used.
func (w *Window) setCause(i slot, r *record, op *Op, room int) int {
	w.causes.drop(r)
	w.forgetError(i)
	text := op.Text
	if len(text) > room {
		text = ""
	}
	r.tag = w.causes.add(op.Reason, text)
	return len(text)
}

// settleAll settles everything up to next, which is at or after the end of the window.
func (w *Window) settleAll(next slot) {
	for i := w.low; i < w.high; i++ {
		r := w.at(i)
		w.causes.drop(r)
		w.set(i, r, Settled, free, false)
	}
	w.advance()
	w.low, w.high, w.first, w.errors = next, next, next, lastErrors{}
	w.deadLettering = core.Queue[int64]{} // after a Reset the same offsets may fail again
}

// Reset restarts the window at an offset, which may be an earlier one. Sequence numbers of
// dead-lettering records keep rising, because earlier dead letters may still be in flight.
func (w *Window) Reset(offset int64) {
	w.Ungate()
	w.settleAll(w.high)
	w.removeDead(w.Oldest(), w.Low())
	w.low, w.high, w.first, w.shift = slot(offset), slot(offset), slot(offset), 0
	w.leaseDue, w.delayDue = never, never
}

// TextBytes is the size of the failure reasons that the window keeps.
func (w *Window) TextBytes() int { return w.causes.bytes + w.errors.bytes }
