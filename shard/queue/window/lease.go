package window

import (
	"time"

	"github.com/pulsemq/pulsemq/core"
)

// NoHolder is the holder of a record that has lost its lease and has not been leased since. A lease
// is lost through a disconnect, a timeout or a broker restart. The last worker knows the attempt
// number and may still settle the record. NoHolder also matches a previous leader's leases (handover.go).
const NoHolder = 0

// Take finds the next run of records in [from, next) that the holder leased in the given attempt,
// and marks them as being settled. If there is no such run, base equals next.
func (w *Window) Take(holder uint32, attempts uint16, from, next int64) (base, end int64) {
	for i, to := w.slots(from, next); i < to; i++ {
		if w.isLeasedTo(i, holder, attempts) {
			base = w.offsetOf(i)
			for end = base; i < to && w.at(i).offset == end && w.isLeasedTo(i, holder, attempts); i, end = i+1, end+1 {
				r := w.at(i)
				if holder == NoHolder {
					// If the write of this outcome is lost, the record becomes available
					// immediately.
					r.at, r.tag = 0, NoHolder
				}
				w.set(i, r, Available, settling, false)
			}
			return base, end
		}
	}
	return next, next
}

// TakeAll is like Take, for all records that a holder has leased. It passes every record to the
// each callback, except for those with stored leases, which pass to Detached.
func (w *Window) TakeAll(holder uint32, each func(offset int64, attempts uint16)) {
	for i := range w.all(classLeased) {
		r := w.at(i)
		if r.mark != leased || r.tag != holder {
			continue
		}
		if w.handOffs.byOffset[r.offset].until != 0 {
			r.tag = Detached
		} else {
			w.set(i, r, Available, settling, false)
			each(w.offsetOf(i), r.attempts)
		}
	}
}

// EachSettling calls each for the records in [from, next) whose worker's outcome is not stored yet.
func (w *Window) EachSettling(from, next int64, each func(offset int64, holder uint32, attempts uint16)) {
	for i, to := w.slots(from, next); i < to; i++ {
		if r := w.peek(i); r.mark == settling {
			each(r.offset, r.tag, r.attempts)
		}
	}
}

// TakeRetrying marks the records in [from, next) that wait for another attempt, so that an op can
// end their delay. It calls each for every record.
func (w *Window) TakeRetrying(from, next int64, attemptsMax uint16,
	each func(offset int64, attempts uint16)) {
	for i, to := w.slots(from, next); i < to; i++ {
		r := w.at(i)
		if w.isDelayed(i, r) || r.mark == backingOff && !w.exhausted(i, attemptsMax) {
			w.set(i, r, r.state, closing, false)
			each(w.offsetOf(i), r.attempts)
		}
	}
}

func (w *Window) isLeasedTo(i slot, holder uint32, attempts uint16) bool {
	r := w.at(i)
	if holder == NoHolder {
		return (r.mark == backingOff || r.mark == free && r.state == Available || r.isUnclaimed()) &&
			r.attempts == attempts && attempts > 0
	}
	return r.mark == leased && r.tag == holder && r.attempts == attempts
}

// Holds reports whether the record at an offset is leased to a holder.
func (w *Window) Holds(holder uint32, offset int64) bool {
	i, to := w.slots(offset, offset+1)
	return i < to && w.at(i).mark == leased && w.at(i).tag == holder
}

// Resume leases records to a holder again if no other worker has had them since the given attempt,
// and returns their number. It serves workers that lost their connection but kept working.
func (w *Window) Resume(holder uint32, attempts uint16, base, next, deadline int64) (records int) {
	for i, to := w.slots(base, next); i < to; i++ {
		if !w.isLeasedTo(i, NoHolder, attempts) {
			continue
		}
		r := w.at(i)
		r.tag = holder
		w.setDeadline(i, deadline)
		w.set(i, r, Available, leased, false)
		w.clearCrash(i)
		records++
	}
	return records
}

// Postpone keeps the records that Resume could restore from being leased again for at least wait
// nanoseconds, and returns their number.
func (w *Window) Postpone(attempts uint16, base, next, now, wait int64) (records int) {
	for i, to := w.slots(base, next); i < to; i++ {
		if !w.isLeasedTo(i, NoHolder, attempts) {
			continue
		}
		switch r := w.at(i); r.mark {
		case leased:
			w.setDeadline(i, max(r.at, now+wait))
		case backingOff:
			w.backOff(i, r, now, max(r.at-now, wait))
		default:
			w.backOff(i, r, now, wait)
		}
		records++
	}
	return records
}

// Extend renews leases and returns the number renewed.
func (w *Window) Extend(holder uint32, attempts uint16, base, next, deadline int64) (records int) {
	for i, to := w.slots(base, next); i < to; i++ {
		if w.isLeasedTo(i, holder, attempts) {
			w.setDeadline(i, deadline)
			records++
		}
	}
	return records
}

// TakeDead marks the next run of dead records in [from, next) for discarding. If there is none,
// base equals next. Dead records below low have no mark, but discarding them twice is harmless.
func (w *Window) TakeDead(from, next int64) (base, end int64) {
	for i := range w.deadRanges {
		if p := &w.deadRanges[i]; p.next > from && p.base < next {
			return max(p.base, from), min(p.next, next)
		}
	}
	return w.TakeRequeueable(from, next)
}

// TakeRequeueable is like TakeDead, but only for the records from Start on.
func (w *Window) TakeRequeueable(from, next int64) (base, end int64) {
	for i, to := w.slots(from, next); i < to; i++ {
		if w.isDead(i) {
			base = w.offsetOf(i)
			for end = base; i < to && w.at(i).offset == end && w.isDead(i); i, end = i+1, end+1 {
				w.set(i, w.at(i), Dead, closing, false)
			}
			return base, end
		}
	}
	return next, next
}

func (w *Window) isDead(i slot) bool {
	r := w.at(i)
	return r.state == Dead && r.mark == free
}

// InheritLeases copies the leases and backoffs from old, the window that w replaces, for the
// records below the offset end. If a record's ack or nack was lost before it was stored, the record
// is leased to the same holder again.
func (w *Window) InheritLeases(old *Window, end int64) { w.AdoptHeld(old.HeldJobs(), end) }

// HeldJob is a lease, a backoff, or a job that is ready for another attempt.
type HeldJob struct {
	offset   int64
	until    int64 // monotonic
	tag      uint32
	attempts uint16
	ready    bool
}

// HeldJobs lists the delivered, unfinished jobs for a window that will replace w in the same process.
func (w *Window) HeldJobs() (list []HeldJob) {
	for i := w.low; i < w.high; i++ {
		r := w.peek(i)
		ready := r.mark == free && r.state == Available && r.attempts > 0
		if w.willHold(r) { // the next window doesn't inherit HoldUnclaimed
			list = append(list, HeldJob{offset: r.offset, until: w.unclaimedUntil, tag: recovered, attempts: r.attempts})
		} else if ready || r.mark == leased || r.mark == settling || r.mark == backingOff {
			list = append(list, HeldJob{offset: r.offset, until: r.at, tag: r.tag, attempts: r.attempts, ready: ready})
		}
	}
	return list
}

// AdoptHeld applies the list from HeldJobs to the records below the offset end.
func (w *Window) AdoptHeld(list []HeldJob, end int64) {
	for _, was := range list {
		if was.offset >= end {
			continue
		}
		// Apply the attempt count here, because with queue.attempts=relaxed it is not in the log.
		w.Apply(&Op{Kind: Lease, Base: was.offset, Next: was.offset + 1, Attempts: was.attempts}, 0)
		if at, to := w.slots(was.offset, was.offset+1); !was.ready && at < to && w.isLeasedTo(at, NoHolder, was.attempts) {
			r, m := w.at(at), leased
			if r.at, r.tag = was.until, was.tag; r.tag == NoHolder || r.tag == recovered {
				m = backingOff
			}
			w.set(at, r, Available, m, false)
			w.setDeadline(at, r.at)
		}
	}
}

// BackoffFunc returns the backoff after a lost lease, in nanoseconds, for an attempt count.
type BackoffFunc func(attempts uint16) int64

// AbandonLeases ends the leases of a holder that has disconnected. The records become available
// after a backoff. Those with no attempts left wait for the grace period, in case their worker
// returns with an outcome, and are then ended by Expire. Stored leases don't end, but pass to Detached.
// It returns the ops that store the crash.
func (w *Window) AbandonLeases(holder uint32, now int64, attemptsMax uint16, backoff BackoffFunc,
	grace int64) (marks []Op) {
	for i := range w.all(classLeased) {
		r := w.at(i)
		if r.mark != leased || r.tag != holder {
			continue
		}
		if w.handOffs.byOffset[r.offset].until != 0 {
			r.tag = Detached
			continue
		}
		wait := backoff(r.attempts)
		if attemptsMax > 0 && r.attempts >= attemptsMax {
			if wait = max(wait, grace); r.attempts >= w.attemptsMax(w.history(i)|interrupted, attemptsMax) {
				wait = grace
			}
		}
		if w.noteCrash(i, attemptsMax); w.Sparse {
			marks = append(marks, w.crashMark(i))
		}
		w.backOff(i, r, now, wait)
	}
	return marks
}

// backOff ends a lease and makes the record available after wait.
func (w *Window) backOff(i slot, r *record, now, wait int64) {
	if wait <= 0 {
		r.at, r.tag = 0, NoHolder
		w.set(i, r, Available, free, true)
		return
	}
	r.tag = NoHolder
	w.set(i, r, Available, backingOff, false)
	w.setDeadline(i, now+wait)
}

// ShortenBackoffs caps the backoff of lost leases in [from, next). The latest callback returns the
// cap for each record. Records with no attempts left are skipped, because they are waiting for
// their worker to return.
func (w *Window) ShortenBackoffs(from, next int64, attemptsMax uint16, latest func(offset int64) int64) {
	for i, to := w.slots(from, next); i < to && w.byMark[backingOff] > 0; i++ {
		if r := w.peek(i); r.mark == backingOff && !w.exhausted(i, attemptsMax) {
			w.setDeadline(i, min(r.at, latest(r.offset)))
		}
	}
}

// delayMax is the longest delay that can be requested, in milliseconds. A longer remaining delay
// means that the clock was set back.
const delayMax = int64(core.QueueBackoffMax / time.Millisecond)

// Expired is the result of Expire.
type Expired struct {
	TimedOut  int     // number of leases that timed out
	Unclaimed int     // number of a previous leader's leases that ran out
	Exhausted []Range // timed-out records with no attempts left
	Abandoned []Range // records with no attempts left whose worker did not return
	Returned  []Range // records whose latest attempt must not count
}

// LeaseEndFunc returns when a holder's lease ends, which may be after its deadline.
type LeaseEndFunc func(holder uint32, deadline int64) int64

// Expire ends the leases and delays that have run out. now is in monotonic nanoseconds and wall is
// in milliseconds. Records with no attempts left are marked, and the caller must end them.
func (w *Window) Expire(now, wall int64, attemptsMax uint16, backoff BackoffFunc, leaseEnd LeaseEndFunc) (e Expired) {
	if w.gate != nil && now >= w.gate.due {
		w.unthrottle(now)
	}
	if now < w.leaseDue && wall < w.delayDue {
		return e
	}
	w.leaseDue, w.delayDue = never, never
	for i := w.low; i < w.high; i = w.blockEnd(i) {
		b := w.block(i)
		if now >= b.leaseDue || wall >= b.delayDue {
			b.leaseDue, b.delayDue = never, never
			w.expireBlock(i, &e, now, wall, attemptsMax, backoff, leaseEnd)
		}
		w.leaseDue, w.delayDue = min(w.leaseDue, b.leaseDue), min(w.delayDue, b.delayDue)
	}
	return e
}

// expireBlock is Expire for the slots from i to the end of its block.
func (w *Window) expireBlock(i slot, e *Expired, now, wall int64, attemptsMax uint16, backoff BackoffFunc,
	leaseEnd LeaseEndFunc) {
	for b, end := w.block(i), w.blockEnd(i); i < end; i++ {
		if r := w.peek(i); r.state == Delayed && r.mark == free && r.at > wall && r.at-wall <= delayMax {
			b.delayDue = min(b.delayDue, r.at)
			continue
		}
		r := w.at(i)
		if r.isUnclaimed() && r.at <= now {
			e.Unclaimed++
		}
		switch {
		case (r.mark == leased || r.mark == backingOff) && r.at > now:
			w.setDeadline(i, r.at)
		case r.mark == leased && r.tag == unclaimedShare:
			w.set(i, r, Available, closing, false)
			e.Returned = addRange(e.Returned, w.offsetOf(i))
		case r.isUnclaimed() && !w.exhausted(i, attemptsMax):
			w.expireUnclaimed(i, r, now, backoff(r.attempts))
		case r.mark == leased && !r.isUnclaimed():
			if until := leaseEnd(r.tag, r.at); until > now {
				b.leaseDue = min(b.leaseDue, until)
				continue
			}
			e.TimedOut++
			if w.exhausted(i, attemptsMax) {
				w.set(i, r, Available, closing, false)
				e.Exhausted = addRange(e.Exhausted, w.offsetOf(i))
				continue
			}
			w.backOff(i, r, now, backoff(r.attempts))
		case r.mark == backingOff || r.mark == leased:
			if w.exhausted(i, attemptsMax) {
				w.set(i, r, Available, closing, false)
				e.Abandoned = addRange(e.Abandoned, w.offsetOf(i))
				continue
			}
			w.backOff(i, r, now, 0)
		case r.state == Delayed && r.mark == free:
			w.set(i, r, Delayed, free, true)
		}
	}
}

// Recover prepares a window for a new leader. Records whose last delivery has no outcome back off first,
// as if their worker had disconnected. Those with no attempts left wait for their worker for the grace period.
// If the clock has gone back, the next Expire checks every delay. It returns the number of records that wait.
func (w *Window) Recover(now, wall int64, attemptsMax uint16, grace int64, backoff BackoffFunc) (held int) {
	for i, left := w.high-1, w.byState[Available]; left > 0; i-- { // most of them are among the newest
		r := w.peek(i)
		if r.state != Available {
			continue
		}
		// Another crash makes an interrupted record a suspect, unless its worker has resumed the lease.
		if w.history(i)&interrupted != 0 && r.mark != leased {
			w.block(i).put(classCrashed, i, true)
		}
		if left--; r.mark == free && r.attempts > 0 {
			r = w.at(i)
			wait := backoff(r.attempts)
			if w.exhausted(i, attemptsMax) {
				wait = max(wait, grace)
			}
			if w.backOff(i, r, now, wait); r.mark == backingOff {
				r.tag = recovered
			}
		}
		if w.peek(i).isRecovered() { // it may also come from AdoptHeld
			held++
		}
	}
	if w.delayEnd-wall > delayMax {
		for i := range w.blocks {
			w.blocks[i].delayDue = 0
		}
		w.delayDue = 0
	}
	return held
}

// Due returns when Expire may next have work: in monotonic nanoseconds for leases, and in wall
// clock milliseconds for delays. Each is math.MaxInt64 if nothing is pending.
func (w *Window) Due() (lease, delay int64) {
	if w.gate != nil {
		return min(w.leaseDue, w.gate.due), w.delayDue
	}
	return w.leaseDue, w.delayDue
}
