package window

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// Nobody is the holder of records that were leased and are with nobody since: their member went
// away, or their lease ran out, or the broker ended. Whoever had one last knows its attempt, and
// may still say what becomes of it.
const Nobody = 0

// Take marks the next run of records in [from, next) that the holder has leased in that attempt:
// what becomes of them is on its way. base is next when there is none.
func (w *Window) Take(holder uint32, attempts uint16, from, next int64) (base, end int64) {
	for i, to := w.slots(from, next); i < to; i++ {
		if w.isHeld(i, holder, attempts) {
			for base = w.offsetOf(i); i < to && w.isHeld(i, holder, attempts); i++ {
				r := w.at(i)
				if holder == Nobody {
					// so that it is available at once when the outcome is lost
					r.at, r.tag = 0, Nobody
				}
				w.set(i, r, Available, settling, false)
			}
			return base, w.offsetOf(i)
		}
	}
	return next, next
}

// TakeAll is Take for everything that a holder has leased. It calls each for every record.
func (w *Window) TakeAll(holder uint32, each func(offset int64, attempts uint16)) {
	for i := w.low; i < w.high && w.byMark[leased] > 0; i++ {
		if r := w.at(i); r.mark == leased && r.tag == holder {
			w.set(i, r, Available, settling, false)
			each(w.offsetOf(i), r.attempts)
		}
	}
}

// TakeRetrying marks the records in [from, next) that wait for another attempt, so that an op can
// end their delay. It calls each for every record.
func (w *Window) TakeRetrying(from, next int64, attemptsMax uint16,
	each func(offset int64, attempts uint16)) {
	for i, to := w.slots(from, next); i < to; i++ {
		r := w.at(i)
		if w.waits(i, r) || r.mark == resting && (attemptsMax == 0 || r.attempts < attemptsMax) {
			w.set(i, r, r.state, closing, false)
			each(w.offsetOf(i), r.attempts)
		}
	}
}

func (w *Window) isHeld(i slot, holder uint32, attempts uint16) bool {
	r := w.at(i)
	if holder == Nobody {
		return (r.mark == resting || r.mark == free && r.state == Available) &&
			r.attempts == attempts && attempts > 0
	}
	return r.mark == leased && r.tag == holder && r.attempts == attempts
}

// Resume leases records to a holder that nobody has had since that attempt, and returns how many:
// their member has lost its connection, and works on them still.
func (w *Window) Resume(holder uint32, attempts uint16, base, next, deadline int64) (records int) {
	for i, to := w.slots(base, next); i < to; i++ {
		if !w.isHeld(i, Nobody, attempts) {
			continue
		}
		r := w.at(i)
		r.tag, r.at = holder, deadline
		w.set(i, r, Available, leased, false)
		records++
	}
	if records > 0 {
		w.leaseDue = min(w.leaseDue, deadline)
	}
	return records
}

// Extend begins leases anew, and returns how many.
func (w *Window) Extend(holder uint32, attempts uint16, base, next, deadline int64) (records int) {
	for i, to := w.slots(base, next); i < to; i++ {
		if w.isHeld(i, holder, attempts) {
			w.at(i).at = deadline
			records++
		}
	}
	if records > 0 {
		w.leaseDue = min(w.leaseDue, deadline)
	}
	return records
}

// TakeDead marks the next run of dead records in [from, next), that somebody takes out. base is
// next when there is none. Those that low has passed have no mark: to take them out twice does no
// harm.
func (w *Window) TakeDead(from, next int64) (base, end int64) {
	for i := range w.passed {
		if p := &w.passed[i]; p.next > from && p.base < next {
			return max(p.base, from), min(p.next, next)
		}
	}
	for i, to := w.slots(from, next); i < to; i++ {
		if w.isDead(i) {
			for base = w.offsetOf(i); i < to && w.isDead(i); i++ {
				w.set(i, w.at(i), Dead, closing, false)
			}
			return base, w.offsetOf(i)
		}
	}
	return next, next
}

func (w *Window) isDead(i slot) bool {
	r := w.at(i)
	return r.state == Dead && r.mark == free
}

// Revert says that the op for [base, next) is lost with the log's tail: who had leased the records
// has them again.
func (w *Window) Revert(base, next int64) {
	for i, to := w.slots(base, next); i < to; i++ {
		switch r := w.at(i); r.mark {
		case settling:
			w.set(i, r, r.state, leased, false)
			w.leaseDue = min(w.leaseDue, r.at)
		case closing:
			w.set(i, r, r.state, free, r.state == Available || r.state == Delayed)
		}
	}
}

// Rest is how long records rest that were lost, nanoseconds, by how often they were delivered.
type Rest func(attempts uint16) int64

// Leave ends what a holder has leased: it has gone away. Records rest before they are available
// again. Those whose attempts are used up stay as long as grace says, and then Expire ends them:
// their member may come back with an outcome.
func (w *Window) Leave(holder uint32, now int64, attemptsMax uint16, rest Rest, grace int64) {
	if w.byMark[leased] == 0 {
		return
	}
	for i := w.low; i < w.high; i++ {
		r := w.at(i)
		if r.mark != leased || r.tag != holder {
			continue
		}
		wait := rest(r.attempts)
		if attemptsMax > 0 && r.attempts >= attemptsMax {
			wait = grace
		}
		w.rest(i, r, now, wait)
	}
}

// rest ends a lease: the record is available after a while.
func (w *Window) rest(i slot, r *record, now, wait int64) {
	if wait <= 0 {
		r.at, r.tag = 0, Nobody
		w.set(i, r, Available, free, true)
		return
	}
	r.at, r.tag = now+wait, Nobody
	w.set(i, r, Available, resting, false)
	w.leaseDue = min(w.leaseDue, r.at)
}

// delayMax is the longest delay that can be asked for, milliseconds. What waits longer has seen the
// clock go back.
const delayMax = int64(core.QueueBackoffMax / time.Millisecond)

// Expired is what Expire has found.
type Expired struct {
	Over  int     // leases that were over
	Spent []Range // of them, records whose attempts are used up
	Left  []Range // such records whose member went away and did not come back
}

// Expire ends the leases and the delays that are over; now is nanoseconds of the monotonic clock,
// wall milliseconds. Records whose attempts are used up are marked, for the caller to end.
func (w *Window) Expire(now, wall int64, attemptsMax uint16, rest Rest) (e Expired) {
	if w.gate != nil && now >= w.gate.due {
		w.unthrottle(now)
	}
	if now < w.leaseDue && wall < w.delayDue {
		return e
	}
	w.leaseDue, w.delayDue = never, never
	for i := w.low; i < w.high; i++ {
		r := w.at(i)
		switch {
		case (r.mark == leased || r.mark == resting) && r.at > now:
			w.leaseDue = min(w.leaseDue, r.at)
		case r.mark == leased:
			e.Over++
			if attemptsMax > 0 && r.attempts >= attemptsMax {
				w.set(i, r, Available, closing, false)
				e.Spent = addRange(e.Spent, w.offsetOf(i))
				continue
			}
			w.rest(i, r, now, rest(r.attempts))
		case r.mark == resting:
			if attemptsMax > 0 && r.attempts >= attemptsMax {
				w.set(i, r, Available, closing, false)
				e.Left = addRange(e.Left, w.offsetOf(i))
				continue
			}
			w.rest(i, r, now, 0)
		case r.state == Delayed && r.mark == free && (r.at <= wall || r.at-wall > delayMax):
			w.set(i, r, Delayed, free, true)
		case r.state == Delayed && r.mark == free:
			w.delayDue = min(w.delayDue, r.at)
		}
	}
	return e
}

// Started says that a start has found the window: the next Expire looks at every delay, because the
// clock may have gone back. Records whose last delivery has no outcome rest first, as those of a
// member that went away.
func (w *Window) Started(now int64, rest Rest) {
	for i := w.low; i < w.high; i++ {
		if r := w.at(i); r.mark == free && r.state == Available && r.attempts > 0 {
			if wait := rest(r.attempts); wait > 0 {
				r.at, r.tag = now+wait, Nobody
				w.set(i, r, Available, resting, false)
				w.leaseDue = min(w.leaseDue, r.at)
			}
		}
	}
	if w.byState[Delayed] > 0 {
		w.delayDue = 0
	}
}

// Due is when Expire may find something: leases by the monotonic clock in nanoseconds, delays by
// the wall clock in milliseconds; math.MaxInt64 when there is nothing to wait for.
func (w *Window) Due() (lease, delay int64) {
	if w.gate != nil {
		return min(w.leaseDue, w.gate.due), w.delayDue
	}
	return w.leaseDue, w.delayDue
}
