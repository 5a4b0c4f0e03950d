package window

import "math"

// A new leader knows neither the leases nor the rate limits that were in its predecessor's memory, so Recover
// and Gate make it wait. After a planned move, the predecessor's state replaces those waits.

const (
	// unclaimed is the holder of a previous leader's lease. Its worker can claim or settle it like a lost lease.
	unclaimed = math.MaxUint32 - 1
	// unclaimedShare is like unclaimed, for a share consumer. The attempt doesn't count if such a lease expires,
	// because Kafka's clients discard their acks when they learn of a new leader.
	unclaimedShare = math.MaxUint32 - 2
	// recovered is the tag of a record that is backing off only because of Recover.
	recovered = math.MaxUint32 - 3
)

// MovedState is the state of MovedJobs. The values are sent between nodes.
type MovedState uint8

const (
	// MovedWaiting jobs wait for their next attempt.
	MovedWaiting MovedState = iota
	// MovedLeased jobs are leased to a worker that can claim them at the new leader.
	MovedLeased
	// MovedShared jobs are leased to a Kafka share consumer.
	MovedShared
	// MovedUnknown jobs may be leased or waiting, because the sender got no state from its own predecessor.
	MovedUnknown
)

// MovedJobs is a run of delivered, unfinished jobs.
type MovedJobs struct {
	Range
	State    MovedState
	Attempts uint16
	Wait     int64 // nanoseconds until the lease or the backoff ends
}

// KeyWait is the time until a key's next delivery, in nanoseconds.
type KeyWait struct {
	Hash uint64
	Wait int64
}

func (r *record) isUnclaimed() bool {
	return r.mark == leased && (r.tag == unclaimed || r.tag == unclaimedShare)
}

func (r *record) isRecovered() bool { return r.mark == backingOff && r.tag == recovered }

// HoldUnclaimed makes a previous leader's leases that run out in [from, until) wait until the end of that
// time, as if Recover had held them.
func (w *Window) HoldUnclaimed(from, until int64) { w.unclaimedFrom, w.unclaimedUntil = from, until }

// willHold reports whether a record has a previous leader's lease that HoldUnclaimed covers.
func (w *Window) willHold(r *record) bool {
	return r.mark == leased && r.tag == unclaimed && w.unclaimedFrom <= r.at && r.at < w.unclaimedUntil
}

// expireUnclaimed ends a previous leader's lease that has run out.
func (w *Window) expireUnclaimed(i slot, r *record, now, backoff int64) {
	if r.at < w.unclaimedFrom || now >= w.unclaimedUntil {
		w.backOff(i, r, now, backoff)
		return
	}
	w.backOff(i, r, now, max(backoff, w.unclaimedUntil-now))
	r.tag = recovered
}

// ShortenRecovery caps the waits that Recover began. The latest callback returns the cap for each record. Records
// with no attempts left keep their grace period.
func (w *Window) ShortenRecovery(now int64, attemptsMax uint16, latest func(offset int64, attempts uint16) int64) {
	for i, left := w.high-1, w.byMark[backingOff]; left > 0; i-- { // most of them are among the newest
		r := w.peek(i)
		if r.mark != backingOff {
			continue
		}
		if left--; !r.isRecovered() || w.exhausted(i, attemptsMax) {
			continue
		}
		if at := latest(r.offset, r.attempts); at <= now {
			w.backOff(i, w.at(i), now, 0)
		} else {
			w.setDeadline(i, min(r.at, at))
		}
	}
}

// MovedJobs lists the jobs that Recover will make the next leader wait for, newest first. shares has the holders
// that are share consumers.
func (w *Window) MovedJobs(now int64, shares map[uint32]bool) (list []MovedJobs) {
	for i, left := w.high-1, w.byState[Available]; left > 0; i-- {
		r := w.peek(i)
		if r.state != Available {
			continue
		}
		left--
		jobs := MovedJobs{Range: Range{r.offset, r.offset + 1}, Attempts: r.attempts, Wait: max(1, r.at-now)}
		switch {
		case r.attempts == 0:
			continue
		case r.mark == free:
			jobs.Wait = 0
		case r.isRecovered():
			jobs.State = MovedUnknown
		case r.mark == backingOff:
		case !r.mark.hasHolder():
			continue
		case r.tag == unclaimedShare || shares[r.tag]:
			jobs.State = MovedShared
		default:
			jobs.State = MovedLeased
			if w.willHold(r) { // the next leader must hold it too
				jobs.Wait = max(jobs.Wait, w.unclaimedUntil-now)
			}
		}
		if n := len(list) - 1; n >= 0 && list[n].Base == jobs.Next && list[n].State == jobs.State &&
			list[n].Attempts == jobs.Attempts && list[n].Wait == jobs.Wait {
			list[n].Base--
		} else {
			list = append(list, jobs)
		}
	}
	return list
}

// AdoptJobs applies a run from the previous leader's MovedJobs. It skips jobs that have changed since.
// A worker on its final attempt keeps at least the time that Recover gave it to return.
func (w *Window) AdoptJobs(jobs MovedJobs, now int64, attemptsMax uint16) {
	for i, to := w.slots(jobs.Base, jobs.Next); i < to; i++ {
		r := w.at(i)
		if r.mark != backingOff || r.attempts != jobs.Attempts {
			continue
		}
		extended, final := r.tag != recovered, jobs.State != MovedShared && w.exhausted(i, attemptsMax)
		switch {
		case jobs.State == MovedLeased || jobs.State == MovedShared:
			deadline := now + jobs.Wait
			if extended || final {
				deadline = max(deadline, r.at)
			}
			if r.tag = unclaimed; jobs.State == MovedShared {
				r.tag = unclaimedShare
			}
			w.setDeadline(i, deadline)
			w.set(i, r, Available, leased, false)
		case extended || final:
		case jobs.State == MovedWaiting:
			w.backOff(i, r, now, jobs.Wait)
		default:
			w.setDeadline(i, now+jobs.Wait)
		}
	}
}

// KeyWaits lists the keys that the rate limit restricts, and returns the wait of all other keys.
func (w *Window) KeyWaits(now int64) (list []KeyWait, others int64) {
	g := w.gate
	if g == nil || g.interval == 0 {
		return nil, 0
	}
	idle := 0 // bounded here too, because AdoptKeys postpones the next sweep
	for n := g.last; n > 0; n-- {
		k := g.get(n)
		if k.hash == 0 || k.bucket.Due <= max(now, g.firstDue) {
			continue
		}
		if k.active == 0 {
			if idle++; idle > sweepFactor*idleKeysMax {
				continue
			}
		}
		list = append(list, KeyWait{k.hash, k.bucket.Due - now})
	}
	return list, max(0, g.firstDue-now)
}

// AdoptKeys applies the list from KeyWaits. It shortens a key's initial wait only if exact is set, which
// means that no job has been delivered since the list was made.
func (w *Window) AdoptKeys(list []KeyWait, exact bool, now int64) {
	g := w.gate
	if g == nil || g.interval == 0 {
		return
	}
	for _, wait := range list {
		g.sweepAt = max(g.sweepAt, g.count+1) // the keys look idle until their records are admitted
		k, due := g.get(g.find(wait.Hash, now)), now+min(wait.Wait, g.interval)
		if due == g.firstDue {
			due++ // firstDue marks the keys that ReleaseKeys may release
		}
		if exact && k.bucket.Due == g.firstDue || due > k.bucket.Due {
			k.bucket.Due = due
		}
	}
	g.sweepAt += len(list)
	g.due, g.refunded = now, true
}

// ReleaseKeys shortens the initial wait of the keys that AdoptKeys has not listed.
func (w *Window) ReleaseKeys(wait, now int64) {
	g := w.gate
	if g == nil || now+wait >= g.firstDue {
		return
	}
	for n := g.last; n > 0; n-- {
		if k := g.get(n); k.bucket.Due == g.firstDue {
			k.bucket.Due = now + wait
		}
	}
	g.firstDue, g.due, g.refunded = now+wait, now, true
}
