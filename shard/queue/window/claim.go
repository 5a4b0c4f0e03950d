package window

// bridgeMax is how many records that others have may lie between records of one delivery: reading
// over a few is cheaper than one more delivery.
const bridgeMax = 16

// gatedBridgeMax stands for it behind a gate, which lets records through that lie far apart.
const gatedBridgeMax = 1024

// Range is some records one after the other.
type Range struct{ Base, Next int64 }

func addRange(list []Range, o int64) []Range {
	if n := len(list); n > 0 && list[n-1].Next == o {
		list[n-1].Next++
		return list
	}
	return append(list, Range{o, o + 1})
}

// ClaimLimits says what a delivery may take.
type ClaimLimits struct {
	Records     int    // at most
	End         int64  // of what members may see
	WindowMax   int    // records between low and high; what is there stays when it is less
	AttemptsMax uint16 // deliveries of a record; 0 without a limit
	Now         int64  // for the rates of keys; monotonic

	// AttemptsBelow has Claim pass over records that were delivered as often; 0 over none.
	AttemptsBelow int

	// Holder has no more than LastMax records on their last delivery, those that it has already
	// among them: they die when it goes away, also those that it has not begun. Holder 0 has no
	// such limit.
	Holder  uint32
	LastMax int
}

// isLast says whether a delivery of a record that had so many is its last.
func (limits *ClaimLimits) isLast(attempts uint16) bool {
	return limits.AttemptsMax > 0 && attempts+1 == limits.AttemptsMax
}

// Span is what was claimed: Records records in [Base, Next), those whose claim is Tag.
type Span struct {
	Base, Next int64
	Records    int
	Tag        uint32
	Last       int // of the records, those on their last delivery
}

// fits says whether a record behind high may be claimed.
func (w *Window) fits(limits *ClaimLimits) bool {
	return w.gate == nil && w.High() < limits.End && int(w.high-w.low) < limits.WindowMax
}

// Claimable says whether Claim finds something.
func (w *Window) Claimable(limits *ClaimLimits) bool {
	if limits.Holder == 0 {
		return w.readyCount > 0 || w.fits(limits)
	}
	fits := w.fits(limits)
	if fits && !limits.isLast(0) {
		return true
	}
	for i := w.nextReady(w.first); i < w.high; i = w.nextReady(i + 1) {
		if !limits.isLast(w.at(i).attempts) {
			return true
		}
	}
	return (fits || w.readyCount > 0) && w.lastLeft(limits) > 0
}

// LeastAttempts is how often the record was delivered that was so least of those that can be
// claimed; AttemptsMax when there is none.
func (w *Window) LeastAttempts(limits *ClaimLimits) int {
	if w.fits(limits) {
		return 0
	}
	least := AttemptsMax
	for i := w.nextReady(w.first); i < w.high && least > 0; i = w.nextReady(i + 1) {
		least = min(least, int(w.at(i).attempts))
	}
	return least
}

// lastLeft is how many more records on their last delivery the holder may have.
func (w *Window) lastLeft(limits *ClaimLimits) int {
	left := limits.LastMax
	for i := w.low; i < w.high && w.byMark[leased]+w.byMark[settling] > 0; i++ {
		if r := w.at(i); (r.mark == leased || r.mark == settling) && r.tag == limits.Holder &&
			r.attempts >= limits.AttemptsMax {
			left--
		}
	}
	return left
}

// Claim takes the lowest records that can be leased, redelivered ones and new ones, as far as one
// read reaches. Those whose attempts are used up are not among them: they are appended to spent,
// for the caller to end.
func (w *Window) Claim(limits *ClaimLimits, spent []Range) (Span, []Range) {
	w.tags++
	s := Span{Base: -1, Tag: w.tags}
	w.first = w.nextReady(w.first)
	bridge := int64(bridgeMax)
	if w.gate != nil {
		bridge = gatedBridgeMax
	}
	last := -1 // that the holder may have more; not counted yet
	barred := func(attempts uint16) bool {
		if limits.Holder == 0 || !limits.isLast(attempts) {
			return false
		}
		if last < 0 {
			last = max(0, w.lastLeft(limits))
		}
		return last == s.Last
	}
	from := w.claimFrom(limits)
	lowest := from == w.first
	for i := from; s.Records < limits.Records; {
		i = w.nextReady(i)
		o := w.offsetOf(i)
		if i == w.high {
			if !w.fits(limits) || barred(0) {
				break
			}
			if s.Records > 0 && o-s.Next > bridge {
				break
			}
			w.reach(w.high + 1)
		}
		if o >= limits.End { // a raised durability hides what was leased before
			break
		}
		if s.Records > 0 && o-s.Next > bridge {
			break
		}
		r := w.at(i)
		if barred(r.attempts) ||
			limits.AttemptsBelow > 0 && int(r.attempts) >= limits.AttemptsBelow {
			i++
			continue
		}
		if limits.AttemptsMax > 0 && r.attempts >= limits.AttemptsMax {
			w.set(i, r, r.state, closing, false)
			spent = addRange(spent, o)
		} else if w.gate == nil || w.keyAllows(i, limits.Now) {
			r.tag = s.Tag
			w.set(i, r, r.state, claimed, false)
			if s.Records == 0 {
				s.Base = o
			}
			s.Records++
			s.Next = o + 1
			if limits.isLast(r.attempts) {
				s.Last++
			}
		}
		i++
	}
	if w.gate != nil {
		w.gate.claimed(s, lowest, limits.Now)
	}
	return s, spent
}

// Claimed is the next run of a claim's records in [from, next) that were delivered equally often;
// base is next when there is none.
func (w *Window) Claimed(tag uint32, from, next int64) (base, end int64, attempts uint16) {
	for i, to := w.slots(from, next); i < to; i++ {
		if r := w.at(i); r.mark == claimed && r.tag == tag {
			base, attempts = w.offsetOf(i), r.attempts
			for i++; i < to; i++ {
				if r := w.at(i); r.mark != claimed || r.tag != tag || r.attempts != attempts {
					break
				}
			}
			return base, w.offsetOf(i), attempts
		}
	}
	return next, next, 0
}

// Alike is up to where records from an offset on were delivered equally often, and how often.
func (w *Window) Alike(from, next int64) (end int64, attempts uint16) {
	i, to := w.slots(from, next)
	if i >= to {
		return next, 0
	}
	attempts = w.at(i).attempts
	for i < to && w.at(i).attempts == attempts {
		i++
	}
	return w.offsetOf(i), attempts
}

// Unclaim gives the records of a claim in [base, next) back, and returns how many there were.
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

// Close says that an op for the records of a claim in [base, next) is on its way, and returns how
// many there are.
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

// Grant leases the records of a claim in [base, next), whose count is stored, to a holder until the
// deadline, nanoseconds of the monotonic clock. It returns how many there were: fewer when the log
// was trimmed meanwhile.
func (w *Window) Grant(tag uint32, base, next int64, holder uint32, deadline int64) (records int) {
	for i, to := w.slots(base, next); i < to; i++ {
		if r := w.at(i); r.mark == claimed && r.tag == tag {
			r.tag, r.at = holder, deadline
			w.set(i, r, Available, leased, false)
			records++
		}
	}
	if records > 0 {
		w.leaseDue = min(w.leaseDue, deadline)
	}
	return records
}
