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
	from, next = max(from, w.low), min(next, w.high)
	for ; from < next; from++ {
		if w.isHeld(from, holder, attempts) {
			for end = from; end < next && w.isHeld(end, holder, attempts); end++ {
				r := w.at(end)
				if holder == Nobody {
					// so that it is available at once when the outcome is lost
					r.at, r.tag = 0, Nobody
				}
				w.set(end, r, Available, settling, false)
			}
			return from, end
		}
	}
	return next, next
}

func (w *Window) isHeld(o int64, holder uint32, attempts uint16) bool {
	r := w.at(o)
	if holder == Nobody {
		return (r.mark == resting || r.mark == free && r.state == Available) &&
			r.attempts == attempts && attempts > 0
	}
	return r.mark == leased && r.tag == holder && r.attempts == attempts
}

// Resume leases records to a holder that nobody has had since that attempt, and returns how many:
// their member has lost its connection, and works on them still.
func (w *Window) Resume(holder uint32, attempts uint16, base, next, deadline int64) (records int) {
	next = min(next, w.high)
	for o := max(base, w.low); o < next; o++ {
		if !w.isHeld(o, Nobody, attempts) {
			continue
		}
		r := w.at(o)
		r.tag, r.at = holder, deadline
		w.set(o, r, Available, leased, false)
		records++
	}
	if records > 0 {
		w.leaseDue = min(w.leaseDue, deadline)
	}
	return records
}

// Extend begins leases anew, and returns how many.
func (w *Window) Extend(holder uint32, attempts uint16, base, next, deadline int64) (records int) {
	next = min(next, w.high)
	for o := max(base, w.low); o < next; o++ {
		if w.isHeld(o, holder, attempts) {
			w.at(o).at = deadline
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
	from, next = max(from, w.low), min(next, w.high)
	for ; from < next; from++ {
		if w.isDead(from) {
			for end = from; end < next && w.isDead(end); end++ {
				w.set(end, w.at(end), Dead, closing, false)
			}
			return from, end
		}
	}
	return next, next
}

func (w *Window) isDead(o int64) bool {
	r := w.at(o)
	return r.state == Dead && r.mark == free
}

// Revert says that the op for [base, next) is lost with the log's tail: who had leased the records
// has them again.
func (w *Window) Revert(base, next int64) {
	next = min(next, w.high)
	for o := max(base, w.low); o < next; o++ {
		switch r := w.at(o); r.mark {
		case settling:
			w.set(o, r, r.state, leased, false)
			w.leaseDue = min(w.leaseDue, r.at)
		case closing:
			w.set(o, r, r.state, free, r.state == Available || r.state == Delayed)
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
	for o := w.low; o < w.high; o++ {
		r := w.at(o)
		if r.mark != leased || r.tag != holder {
			continue
		}
		wait := rest(r.attempts)
		if attemptsMax > 0 && r.attempts >= attemptsMax {
			wait = grace
		}
		w.rest(o, r, now, wait)
	}
}

// rest ends a lease: the record is available after a while.
func (w *Window) rest(o int64, r *record, now, wait int64) {
	if wait <= 0 {
		r.at, r.tag = 0, Nobody
		w.set(o, r, Available, free, true)
		return
	}
	r.at, r.tag = now+wait, Nobody
	w.set(o, r, Available, resting, false)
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
	for o := w.low; o < w.high; o++ {
		r := w.at(o)
		switch {
		case (r.mark == leased || r.mark == resting) && r.at > now:
			w.leaseDue = min(w.leaseDue, r.at)
		case r.mark == leased:
			e.Over++
			if attemptsMax > 0 && r.attempts >= attemptsMax {
				w.set(o, r, Available, closing, false)
				e.Spent = addRange(e.Spent, o)
				continue
			}
			w.rest(o, r, now, rest(r.attempts))
		case r.mark == resting:
			if attemptsMax > 0 && r.attempts >= attemptsMax {
				w.set(o, r, Available, closing, false)
				e.Left = addRange(e.Left, o)
				continue
			}
			w.rest(o, r, now, 0)
		case r.state == Delayed && r.mark == free && (r.at <= wall || r.at-wall > delayMax):
			w.set(o, r, Delayed, free, true)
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
	for o := w.low; o < w.high; o++ {
		if r := w.at(o); r.mark == free && r.state == Available && r.attempts > 0 {
			if wait := rest(r.attempts); wait > 0 {
				r.at, r.tag = now+wait, Nobody
				w.set(o, r, Available, resting, false)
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
