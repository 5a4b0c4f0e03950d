package window

import (
	"maps"
	"math"
	"math/bits"
	"slices"

	"github.com/pulsemq/pulsemq/core"
)

// State is where a record stands. It is durable.
type State uint8

const (
	// Available: it can be leased, unless it is marked.
	Available State = iota
	// Delayed: it is available from a time on.
	Delayed
	// Settled: it is done.
	Settled
	// Dying: it is on its way to the dead-letter topic.
	Dying
	// Dead: nobody gets it any more.
	Dead

	states
)

// ended says that no member gets the record again.
func (s State) ended() bool { return s != Available && s != Delayed }

// mark is what is going on with a record. It is lost with the process.
type mark uint8

const (
	free     mark = iota
	claimed       // for a delivery whose count is not on disk yet; tag says which
	leased        // to the holder that tag names, until at
	settling      // leased, and what becomes of it is on its way to the disk
	closing       // not leased, and what becomes of it is on its way to the disk
	resting       // its lease was lost; it is available when at has come

	marks
)

// record is one record of a window: 16 bytes, because there are many.
type record struct {
	// at is, of a record that is leased, settling or resting: when that is over, nanoseconds of
	// the monotonic clock. Else by the state: until when it is delayed, milliseconds, or the
	// number among the dying.
	at       int64
	tag      uint32 // of a claim, of a holder, or of why it died in causes
	attempts uint16
	state    State
	mark     mark
}

// ringMin is the smallest ring, and a word of the bitmap.
const ringMin = 64

// Window is how a group stands in a partition.
//
// Invariants: low <= high; the record at low is neither settled nor dead; ready has a bit for each
// record that can be leased now, and for nothing else; first is not above the lowest of them;
// counts are those of the records in [low, high).
type Window struct {
	// Since is the offset from which on the window's priority level has records: those before
	// belong to a lower one.
	Since int64

	// BreakerOpen is what the partition last heard of the group's circuit breaker.
	BreakerOpen bool

	low, high slot
	offsets   []int64  // of the slots from low on, up to the last that has several records
	shift     int64    // from the slots behind those to their offsets
	ring      []record // by slot modulo its length, a power of two
	ready     []uint64 // bits, by the same
	first     slot
	gate      *gate // nil while keys and priorities do not matter

	readyCount int
	byState    [states]int
	byMark     [marks]int
	waiting    int // delayed, and their time has not come

	identity uint64
	numbered uint64            // that have been numbered
	dying    core.Queue[int64] // offsets
	causes   causes
	errors   lastErrors

	passed      []passed // dead records below low, ascending
	passedCount int      // of them

	tags     uint32 // of claims
	leaseDue int64  // no lease ends before; monotonic
	delayDue int64  // no delay ends before; milliseconds
}

// never is a time that does not come.
const never = math.MaxInt64

// New is an empty window.
func New(low int64, identity uint64) *Window {
	return &Window{low: slot(low), high: slot(low), first: slot(low), identity: identity,
		leaseDue: never, delayDue: never}
}

// Low is the offset below which everything is settled, High that from which on nothing was leased.
func (w *Window) Low() int64 { return w.offsetOf(w.low) }

// High is the offset from which on nothing was ever leased.
func (w *Window) High() int64 { return int64(w.high) + w.shift }

// Records is how many records there are between; a compacted run counts as one.
func (w *Window) Records() int { return int(w.high - w.low) }

// Ready is how many records of the window can be leased now.
func (w *Window) Ready() int { return w.readyCount }

// Leased is how many are with members, or on their way to them or from them.
func (w *Window) Leased() int { return w.byMark[claimed] + w.byMark[leased] + w.byMark[settling] }

// Claims is how many of those are on their way to members.
func (w *Window) Claims() int { return w.byMark[claimed] }

// Holders are those that have records leased.
func (w *Window) Holders() map[uint32]struct{} {
	holders := make(map[uint32]struct{})
	for i := w.low; i < w.high; i++ {
		if r := w.at(i); r.mark == leased || r.mark == settling {
			holders[r.tag] = struct{}{}
		}
	}
	return holders
}

// Delayed is how many wait for their time.
func (w *Window) Delayed() int { return w.waiting + w.byMark[resting] }

// Dead is how many stay, dead; those that low has passed too.
func (w *Window) Dead() int { return w.byState[Dead] + w.passedCount }

// Dying is how many are on the way to the dead-letter topic.
func (w *Window) Dying() int { return w.byState[Dying] }

// Identity tells the window from one that was forgotten before it.
func (w *Window) Identity() uint64 { return w.identity }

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

// setReady says whether a record can be claimed, and returns whether it could.
func (w *Window) setReady(i slot, ready bool) (was bool) {
	place := uint64(i) & uint64(len(w.ring)-1)
	bit := uint64(1) << (place % 64)
	was = w.ready[place/64]&bit != 0
	switch {
	case ready && !was:
		w.ready[place/64] |= bit
		w.readyCount++
		w.first = min(w.first, i)
	case !ready && was:
		w.ready[place/64] &^= bit
		w.readyCount--
	}
	return was
}

// waits reports whether a record waits for its retry delay to end.
func (w *Window) waits(i slot, r *record) bool {
	switch {
	case r.state != Delayed || r.mark != free:
		return false
	case w.gate != nil:
		return !w.gate.at(i).ready
	}
	place := uint64(i) & uint64(len(w.ring)-1)
	return w.ready[place/64]>>(place%64)&1 == 0
}

// nextReady is the lowest slot from which on that can be leased; high when there is none.
func (w *Window) nextReady(i slot) slot {
	for i < w.high {
		place := uint64(i) & uint64(len(w.ring)-1)
		if word := w.ready[place/64] >> (place % 64); word != 0 {
			// A ring that is full holds the window's begin behind its end in one word.
			return min(i+slot(bits.TrailingZeros64(word)), w.high)
		}
		i += 64 - slot(place%64)
	}
	return w.high
}

// reach makes the window hold the records up to next.
func (w *Window) reach(next slot) {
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

// grow gives the ring room for so many records.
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

// Rest gives back memory that an empty window does not need.
func (w *Window) Rest() {
	if w.low == w.high {
		w.ring, w.ready, w.offsets = nil, nil, nil
		if w.gate != nil {
			w.gate.ring, w.gate.spare = nil, nil
		}
	}
}

// advance moves low over what is settled, and over what is dead: that is kept in passed and holds
// nothing up.
func (w *Window) advance() {
	for w.low < w.high {
		r := w.at(w.low)
		if r.state != Settled && r.state != Dead {
			break
		}
		if r.state == Dead {
			w.keep(w.Low(), r)
		}
		w.byState[r.state]--
		w.byMark[r.mark]--
		if w.low++; len(w.offsets) > 0 {
			w.offsets = w.offsets[1:]
		}
	}
	w.first = max(w.first, w.low)
}

// Apply lets a stored op take effect. room is how many bytes of text may be kept of why records
// died; what does not fit is left out.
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
		w.unpass(op.Base, min(op.Next, w.Low()))
	}
	if op.Kind == Settle && op.Base <= w.Low() && op.Next > w.High() {
		w.pass(w.slotOf(op.Next))
		return
	}
	base, next := w.slotOf(op.Base), min(w.slotOf(op.Next), w.low+core.QueueWindowMax)
	if base >= next {
		return
	}
	w.reach(max(next, w.high))
	for i := base; i < next; i++ {
		r := w.at(i)
		if r.state == Settled {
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
		case MarkDying:
			if r.state != Dying && r.state != Dead {
				room -= w.die(i, r, op, room)
				r.at = int64(w.numbered)
				w.numbered++
				w.set(i, r, Dying, free, false)
				w.dying.Push(w.offsetOf(i))
			}
		case MarkDead:
			room -= w.die(i, r, op, room)
			r.at = 0
			w.set(i, r, Dead, free, false)
		}
	}
	if (op.Kind == Settle || op.Kind == MarkDead) && base == w.low {
		w.advance()
	}
}

// lease counts a delivery. The mark of a claim stays: the delivery follows.
func (w *Window) lease(i slot, r *record, attempts uint16) {
	if r.state == Dying || r.state == Dead {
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
	if r.state == Dying || r.state == Dead {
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

// die keeps why a record died, and returns how many bytes that takes.
func (w *Window) die(i slot, r *record, op *Op, room int) int {
	w.causes.drop(r)
	w.forgetError(i)
	text := op.Text
	if len(text) > room {
		text = ""
	}
	r.tag = w.causes.add(op.Reason, text)
	return len(text)
}

// pass settles everything up to next, which is behind the window.
func (w *Window) pass(next slot) {
	for i := w.low; i < w.high; i++ {
		r := w.at(i)
		w.causes.drop(r)
		w.set(i, r, Settled, free, false)
	}
	w.advance()
	w.low, w.high, w.first, w.errors = next, next, next, lastErrors{}
	w.dying = core.Queue[int64]{} // after a Reset the same offsets may die again
}

// Truncate forgets records that the log has lost. Nothing durable is known of them. It ends
// the gate, as Reset does.
func (w *Window) Truncate(next int64) {
	w.Ungate()
	for end := max(w.slotOf(next), w.low+slot(len(w.offsets))); w.high > end; {
		w.high--
		r := w.at(w.high)
		w.causes.drop(r)
		w.forgetError(w.high)
		w.set(w.high, r, Available, free, false)
		w.byState[Available]--
		w.byMark[free]--
	}
	w.first = min(w.first, w.high)
}

// Reset begins the window anew at an offset, also an earlier one. The numbers of dying records go
// on: those of the window before may still be under way.
func (w *Window) Reset(offset int64) {
	w.Ungate()
	w.pass(w.high)
	w.unpass(w.Oldest(), w.Low())
	w.low, w.high, w.first, w.shift = slot(offset), slot(offset), slot(offset), 0
	w.leaseDue, w.delayDue = never, never
}

// TextBytes is the size of the failure reasons that the window keeps.
func (w *Window) TextBytes() int { return w.causes.bytes + w.errors.bytes }

// Clone is a window of its own, without marks.
func (w *Window) Clone() *Window {
	c := New(int64(w.low), w.identity)
	c.numbered, c.Since, c.BreakerOpen = w.numbered, w.Since, w.BreakerOpen
	c.offsets, c.shift = slices.Clone(w.offsets), w.shift
	c.reach(w.high)
	for i := w.low; i < w.high; i++ {
		c.put(i, w.durable(i))
	}
	for i := range w.dying.Len() {
		c.dying.Push(*w.dying.At(i))
	}
	for _, p := range w.passed {
		cause := &w.causes.list[p.tag]
		p.tag = c.causes.addAll(cause.reason, cause.text, int(p.next-p.base))
		c.passed = append(c.passed, p)
	}
	c.passedCount = w.passedCount
	c.errors = lastErrors{maps.Clone(w.errors.byOffset), w.errors.bytes}
	return c
}
