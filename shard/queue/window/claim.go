package window

import (
	"cmp"
	"math"
)

// gapMax is the largest gap of unclaimable records within one delivery. Reading past a few
// records is cheaper than another delivery.
const gapMax = 16

// gatedGapMax replaces gapMax in a window with per-key limits or priorities (see gate), where the
// records that can be delivered may be far apart.
const gatedGapMax = 1024

// Range is the half-open offset range [Base, Next).
type Range struct{ Base, Next int64 }

func addRange(list []Range, o int64) []Range {
	if n := len(list); n > 0 && list[n-1].Next == o {
		list[n-1].Next++
		return list
	}
	return append(list, Range{o, o + 1})
}

// ClaimLimits bounds the records that one delivery may claim.
type ClaimLimits struct {
	Records     int    // maximum number of records
	Start       int64  // records in the window below this offset are passed over
	End         int64  // end of the offsets that workers may see
	WindowMax   int    // maximum of Window.Records; lowering it evicts nothing
	AttemptsMax uint16 // maximum deliveries per record; 0 means unlimited
	Now         int64  // monotonic time, for per-key rate limits

	// LeasedMax limits Window.Leased in a sparse window, where more than WindowMax retries can become
	// ready at once. 0 means unlimited.
	LeasedMax int

	// AttemptsBelow makes Claim skip records with at least this many attempts. 0 skips none.
	AttemptsBelow int

	// SkipAlone makes Claim skip the records that must run alone.
	SkipAlone bool

	// Holder identifies the consumer. The consumer may have at most FinalAttemptsMax records on
	// their final attempt, including those it already holds. The reason is that a disconnect fails
	// all such records permanently, even the ones it has not started. A Holder of 0 has no such
	// limit.
	Holder           uint32
	FinalAttemptsMax int
}

// isFinalAttempt reports whether the next delivery of a record with this many attempts may be its last.
func (limits *ClaimLimits) isFinalAttempt(attempts uint16) bool {
	return int(attempts) >= limits.finalAttempts()
}

// finalAttempts returns the attempt count of a record whose next delivery is its last.
func (limits *ClaimLimits) finalAttempts() int {
	if limits.AttemptsMax == 0 {
		return AttemptsMax + 1
	}
	return int(limits.AttemptsMax) - 1
}

// Span describes a claim, which is a set of records reserved for one delivery. They lie in
// [Base, Next) and carry Tag. Records is their number.
type Span struct {
	Base, Next    int64
	Records       int
	Tag           uint32
	FinalAttempts int // how many of the records are on their final attempt
}

// fits reports whether the window may grow by one record, so that the record at w.high can be
// claimed.
func (w *Window) fits(limits *ClaimLimits) bool {
	return w.gate == nil && w.High() < limits.End && w.Records() < limits.WindowMax
}

// startAt returns the first slot at or after i that the limits don't pass over.
func (w *Window) startAt(i slot, limits *ClaimLimits) slot {
	if limits.Start == 0 {
		return i
	}
	return max(i, w.slotOf(limits.Start))
}

// hasReady reports whether the window has a ready record that the limits don't pass over.
func (w *Window) hasReady(limits *ClaimLimits) bool {
	if limits.SkipAlone && w.readyCount == w.readyAlone {
		return false
	}
	return w.readyCount > 0 && (limits.Start == 0 || w.nextReady(w.startAt(w.first, limits)) < w.high)
}

// LeasesLeft returns how many more records ClaimLimits.LeasedMax allows.
func (w *Window) LeasesLeft(limits *ClaimLimits) int {
	if !w.Sparse || limits.LeasedMax == 0 {
		return math.MaxInt
	}
	return limits.LeasedMax - w.Leased()
}

// Claimable reports whether Claim would find a record.
func (w *Window) Claimable(limits *ClaimLimits) bool {
	if w.LeasesLeft(limits) <= 0 {
		return false
	}
	if limits.Holder == 0 {
		return w.hasReady(limits) || w.fits(limits)
	}
	fits := w.fits(limits)
	if fits && !limits.isFinalAttempt(0) {
		return true
	}
	for i := w.startAt(w.first, limits); ; i++ {
		if i = w.nextReadyBelow(i, limits.finalAttempts()); i == w.high {
			break
		} else if !limits.SkipAlone || !w.is(classAlone, i) {
			return true
		}
	}
	return (fits || w.hasReady(limits)) && w.finalAttemptsLeft(limits) > 0
}

// LeastAttempts returns the lowest attempt count among claimable records, or AttemptsMax if there
// are none.
func (w *Window) LeastAttempts(limits *ClaimLimits) int {
	if w.fits(limits) {
		return 0
	}
	least := AttemptsMax
	for i := w.startAt(w.first, limits); least > 0; least = int(w.at(i).attempts) {
		if i = w.nextReadyBelow(i, least); i == w.high {
			break
		}
	}
	return least
}

// finalAttemptsLeft returns how many more final-attempt records the holder may take.
func (w *Window) finalAttemptsLeft(limits *ClaimLimits) int {
	left := limits.FinalAttemptsMax
	for i := range w.all(classLeased) {
		if r := w.at(i); r.tag == limits.Holder && r.attempts >= limits.AttemptsMax {
			left--
		}
	}
	return left
}

// Claim reserves records for one delivery: the lowest leasable ones, both redeliveries and new
// records, that one read can cover. Records with no attempts left are appended to the exhausted
// list instead, and the caller must fail them permanently.
func (w *Window) Claim(limits *ClaimLimits, exhausted []Range) (Span, []Range) {
	w.tidy()
	w.tags++
	s := Span{Base: -1, Tag: w.tags}
	w.first = w.nextReady(w.first)
	gapLimit := int64(gapMax)
	if w.gate != nil {
		gapLimit = gatedGapMax
	}
	last := -1 // final-attempt records the holder may still take; computed lazily
	barred := func(attempts uint16) bool {
		if limits.Holder == 0 || !limits.isFinalAttempt(attempts) {
			return false
		}
		if last < 0 {
			last = max(0, w.finalAttemptsLeft(limits))
		}
		return last == s.FinalAttempts
	}
	from := w.startAt(w.claimFrom(limits), limits)
	lowest := from == w.first
	below := cmp.Or(limits.AttemptsBelow, AttemptsMax+1)
	records := min(limits.Records, w.LeasesLeft(limits))
	for i := from; s.Records < records; {
		i = w.nextReadyBelow(i, below)
		o := w.offsetOf(i)
		if o >= limits.End { // raising the durability can hide previously leased records
			break
		}
		if s.Records > 0 && o-s.Next > gapLimit {
			break
		}
		if i == w.high {
			if w.fits(limits) && !barred(0) {
				w.claimNew(&s, limits, records, last)
			}
			break
		}
		r := w.at(i)
		if barred(r.attempts) {
			below = int(r.attempts)
			continue
		}
		if limits.SkipAlone && w.is(classAlone, i) {
			i++
			continue
		}
		if w.exhausted(i, limits.AttemptsMax) {
			w.set(i, r, r.state, closing, false)
			exhausted = addRange(exhausted, o)
		} else if w.gate == nil || w.keyAllows(i, limits.Now) {
			r.tag = s.Tag
			w.set(i, r, r.state, claimed, false)
			if s.Records == 0 {
				s.Base = o
			}
			s.Records++
			s.Next = o + 1
			if limits.isFinalAttempt(r.attempts) {
				s.FinalAttempts++
			}
		}
		i++
	}
	if w.gate != nil {
		w.gate.claimed(s, lowest, limits.Now)
	}
	return s, exhausted
}

// claimNew extends a claim with records after the end of the window, until it has recordsMax. Unless
// it is negative, finalMax limits the claim's records that are on their final attempt.
func (w *Window) claimNew(s *Span, limits *ClaimLimits, recordsMax, finalMax int) {
	n := int(min(int64(min(recordsMax-s.Records, limits.WindowMax-w.Records())), limits.End-w.next))
	if limits.isFinalAttempt(0) {
		if finalMax >= 0 {
			n = min(n, finalMax-s.FinalAttempts)
		}
		s.FinalAttempts += n
	}
	if s.Records == 0 {
		s.Base = w.next
	}
	s.Records, s.Next = s.Records+n, w.next+int64(n)
	w.pushRun(s.Next, claimed, s.Tag)
}

// Claimed returns the next run of a claim's records in [from, next) that have the same attempt
// count. If there is none, base equals next.
func (w *Window) Claimed(tag uint32, from, next int64) (base, end int64, attempts uint16) {
	for i, to := w.slots(from, next); i < to; i++ {
		if r := w.at(i); r.mark == claimed && r.tag == tag {
			base, attempts = r.offset, r.attempts
			for end = base; i < to; i, end = i+1, end+1 {
				if r := w.at(i); r.offset != end || r.mark != claimed || r.tag != tag || r.attempts != attempts {
					break
				}
			}
			return base, end, attempts
		}
	}
	return next, next, 0
}

// AttemptRun returns the end and attempt count of the run of records, starting at from, that have
// the same attempt count. None of the records may be settled.
func (w *Window) AttemptRun(from, next int64) (end int64, attempts uint16) {
	i, to := w.slots(from, next)
	if i >= to {
		return next, 0
	}
	attempts = w.at(i).attempts
	for i++; i < to && w.at(i).attempts == attempts; {
		i++
	}
	return w.at(i-1).offset + 1, attempts
}

// Unclaim releases a claim's records in [base, next) and returns their number.
func (w *Window) Unclaim(tag uint32, base, next int64) (records int) {
	for i, to := w.slots(base, next); i < to; i++ {
		if r := w.at(i); r.mark == claimed && r.tag == tag {
			w.set(i, r, r.state, free, true)
			w.refundToken(i)
			records++
		}
	}
	return records
}

// Close is for claimed records that will not be delivered. It marks the claim's records in
// [base, next) as waiting for an op to be written, and returns their number.
func (w *Window) Close(tag uint32, base, next int64) (records int) {
	for i, to := w.slots(base, next); i < to; i++ {
		if r := w.at(i); r.mark == claimed && r.tag == tag {
			w.set(i, r, r.state, closing, false)
			w.refundToken(i)
			records++
		}
	}
	return records
}

// Grant leases a claim's records in [base, next) to a holder until deadline (monotonic
// nanoseconds), once their attempt count is stored. It returns the number leased, which is lower
// than claimed if the log was trimmed in the meantime.
func (w *Window) Grant(tag uint32, base, next int64, holder uint32, deadline int64) (records int) {
	for i, to := w.slots(base, next); i < to; i++ {
		if r := w.at(i); r.mark == claimed && r.tag == tag {
			r.tag = holder
			w.setDeadline(i, deadline)
			w.set(i, r, Available, leased, false)
			records++
		}
	}
	return records
}
