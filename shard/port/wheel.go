package port

import (
	"math"
	"math/bits"
)

// A shard has one timer wheel for all its timeouts: fetches, acks, trims and changes. It is coarse,
// so arming and disarming cost a few pointer writes, and a partition with ten thousand waiters
// needs no clock of its own.
const (
	// wheelTickBits makes a tick 2^22 ns, about 4 ms. A timer fires up to one tick late, never
	// early.
	wheelTickBits = 22
	wheelSlots    = 1024 // one revolution is about 4 s; longer timers stay for several

	// TimerSlack is how late a timer can fire on a shard that nothing delays, in nanoseconds.
	TimerSlack = 1 << wheelTickBits
)

// Timer is a timeout, embedded in the struct that waits for it.
//
// Invariant: it is in the list of slot due % wheelSlots, or Armed is false.
type Timer struct {
	previous, next *Timer
	due            int64 // tick
	Armed          bool
	owner          Expirer
}

// dueAt returns a time for which Arm would choose an armed timer's tick again.
func (t *Timer) dueAt() int64 { return (t.due - 1) << wheelTickBits }

// Expirer is called when its timer fires. The timer is already disarmed by then.
type Expirer interface{ Expire() }

// Wheel holds the armed timers. Times are nanoseconds of the monotonic clock.
type Wheel struct {
	slots  [wheelSlots]Timer // heads of circular lists
	filled [wheelSlots / 64]uint64
	tick   int64 // all ticks up to this one have been processed
	Armed  int
}

func (w *Wheel) Init(now int64) {
	w.tick = now >> wheelTickBits
	for i := range w.slots {
		w.slots[i].previous, w.slots[i].next = &w.slots[i], &w.slots[i]
	}
}

// Arm sets t to fire in the first Advance that is past the tick containing at.
func (w *Wheel) Arm(t *Timer, owner Expirer, at int64) {
	w.Disarm(t)
	t.due = max(at>>wheelTickBits+1, w.tick+1) // rounded up: never early
	t.owner, t.Armed = owner, true
	slot := int(t.due & (wheelSlots - 1))
	head := &w.slots[slot]
	t.previous, t.next = head.previous, head
	head.previous.next, head.previous = t, t
	w.filled[slot/64] |= 1 << (slot % 64)
	w.Armed++
}

// Disarm cancels t. It does nothing if t is not armed.
func (w *Wheel) Disarm(t *Timer) {
	if !t.Armed {
		return
	}
	t.previous.next, t.next.previous = t.next, t.previous
	t.previous, t.next, t.Armed = nil, nil, false
	w.Armed--
	slot := int(t.due & (wheelSlots - 1))
	if head := &w.slots[slot]; head.next == head {
		w.filled[slot/64] &^= 1 << (slot % 64)
	}
}

// Passed reports whether a timer armed for the given time would have fired by now.
func (w *Wheel) Passed(at int64) bool { return at>>wheelTickBits < w.tick }

// Advance fires the due timers, ordered by tick and then by when they were armed.
func (w *Wheel) Advance(now int64) {
	tick := now >> wheelTickBits
	from := max(w.tick+1, tick-wheelSlots+1) // after a long pause, visit each slot once
	w.tick = max(w.tick, tick)
	if w.Armed == 0 {
		return
	}
	for ; from <= tick; from++ {
		slot := int(from & (wheelSlots - 1))
		if w.filled[slot/64]&(1<<(slot%64)) == 0 {
			continue
		}
		// Expire may arm and disarm other timers in this slot, so restart the walk after each call.
		// It terminates because new timers are due after tick.
		head := &w.slots[slot]
		for t := head.next; t != head; t = t.next {
			if t.due <= tick {
				w.Disarm(t)
				t.owner.Expire()
				t = head // the loop continues at head.next
			}
		}
	}
}

// Wait returns the time until the next timer can be due, at most limit. The result may be too short
// if a timer is waiting for a later revolution.
func (w *Wheel) Wait(now, limit int64) int64 {
	if w.Armed == 0 {
		return limit
	}
	first := (w.tick + 1) & (wheelSlots - 1)
	distance := int64(math.MaxInt64)
	for i := int64(0); i <= wheelSlots/64; i++ {
		// The scan wraps around, so it visits the bitmap's first word twice: the bits below the
		// starting slot are checked last.
		word := (first/64 + i) % (wheelSlots / 64)
		filled := w.filled[word]
		if i == 0 {
			filled &= math.MaxUint64 << (first % 64)
		}
		if filled != 0 {
			slot := word*64 + int64(bits.TrailingZeros64(filled))
			distance = (slot - first + wheelSlots) & (wheelSlots - 1)
			break
		}
	}
	at := (w.tick + 1 + distance) << wheelTickBits
	return min(limit, max(0, at-now))
}
