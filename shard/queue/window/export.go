package window

// Unfinished is a range of unsettled records in the state that a copy of the window should give them. A copy
// has no leases, transactions or dead letters in flight. A record in flight therefore gets its attempt back,
// and one that is being dead-lettered is dead.
type Unfinished struct {
	Range
	Dead     bool
	Attempts uint16
	Delay    int64 // the end of the retry delay in milliseconds, or 0
	Reason   Reason
	Text     string
}

// Export calls add for the unsettled records in [from, end), in order, until add returns false or slotsMax
// slots have been visited. It returns the offset at which to continue.
func (w *Window) Export(from, end int64, slotsMax int, add func(Unfinished) bool) int64 {
	for _, p := range w.deadRanges {
		c := &w.causes.list[p.tag]
		if r := (Range{max(p.base, from), min(p.next, end)}); r.Base < r.Next &&
			!add(Unfinished{Range: r, Dead: true, Attempts: p.attempts, Reason: c.reason, Text: c.text}) {
			return r.Next
		}
	}
	for i, to := w.slotOf(from), w.slotOf(end); i < to; i++ {
		r := w.peek(i)
		if slotsMax--; r.state != Settled && !add(w.unfinished(i, r)) || slotsMax == 0 {
			return r.offset + 1
		}
	}
	return end
}

func (w *Window) unfinished(i slot, r *record) Unfinished {
	u := Unfinished{Range: Range{r.offset, r.offset + 1}, Dead: r.state.ended(), Attempts: r.attempts}
	switch {
	case u.Dead:
		u.Reason, u.Text = w.causes.of(r)
		return u
	case r.mark == claimed || r.mark.hasHolder() || r.state == Reserved:
		u.Attempts -= min(1, u.Attempts)
	case w.isDelayed(i, r):
		u.Delay = r.at
	}
	u.Attempts -= min(u.Attempts, w.attemptsMax(w.history(i), 1)-1) // a copy grants no extra attempts
	u.Text = w.errors.byOffset[r.offset]
	return u
}

// Valid reports whether this build knows the reason.
func (r Reason) Valid() bool { return r < reasons }
