package window

import (
	"iter"
	"slices"
)

// A job that is acknowledged in a transaction is reserved until the transaction ends. A reserved
// record has no mark and is never ready, so leases, timeouts and operators cannot touch it. It has
// not ended either, so it keeps its key locked and keeps low from advancing. Only EndReservation, a
// Reset, or the Settle op for a trimmed log changes it.

// Reserved returns the number of reserved records.
func (w *Window) Reserved() int { return w.byState[Reserved] }

// LeasedTo iterates over the offsets in [from, next) that Take would find for any of the holders.
func (w *Window) LeasedTo(holders []uint32, attempts uint16, from, next int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for i, to := w.slots(from, next); i < to; i++ {
			leasedTo := func(holder uint32) bool { return w.isLeasedTo(i, holder, attempts) }
			if slices.ContainsFunc(holders, leasedTo) && !yield(w.offsetOf(i)) {
				return
			}
		}
	}
}

// TakeForHold marks records that LeasedTo has found as being settled, as Take does.
func (w *Window) TakeForHold(base, next int64) {
	for i, to := w.slots(base, next); i < to; i++ {
		r := w.at(i)
		if r.mark != leased {
			r.at, r.tag = 0, NoHolder
		}
		w.set(i, r, Available, settling, false)
	}
}

// AnyReserved reports whether a record in [from, next) is reserved in the given attempt.
func (w *Window) AnyReserved(attempts uint32, from, next int64) bool {
	for i, to := w.slots(from, next); i < to; i++ {
		if r := w.at(i); r.state == Reserved && uint32(r.attempts) == attempts {
			return true
		}
	}
	return false
}

// EndReservation ends the hold on the records in [base, next). A commit settles them. An abort
// makes them available, with the attempt counted.
func (w *Window) EndReservation(base, next int64, commit bool) {
	w.noteChange()
	for i, to := w.slots(base, next); i < to; i++ {
		switch r := w.at(i); {
		case r.state != Reserved: // it was trimmed
		case commit:
			w.forgetError(i)
			w.set(i, r, Settled, free, false)
		default:
			w.set(i, r, Available, free, true)
		}
	}
	w.advance()
}

// BackOff makes the records in [base, next) that an abort has just released wait, like those whose
// lease was lost. The wait is in nanoseconds.
func (w *Window) BackOff(attempts uint16, base, next, now, wait int64) {
	for i, to := w.slots(base, next); i < to; i++ {
		if w.isLeasedTo(i, NoHolder, attempts) {
			w.backOff(i, w.at(i), now, wait)
		}
	}
}
