package window

// Counts holds the results of the Window methods with the same names.
type Counts struct{ Records, Ready, Leased, KeyWaiting, Unadmitted int }

// CountsBelow leaves out the records at and after an offset. None of those may have been delivered.
func (w *Window) CountsBelow(offset int64) Counts {
	c := Counts{w.Records(), w.Ready(), w.Leased(), w.KeyWaiting(), w.Unadmitted()}
	for i, to := w.slots(offset, w.next); i < to; i++ {
		mark, ready := w.peek(i).mark, w.is(classReady, i)
		if ready || mark != free || !w.Sparse {
			c.Records--
		}
		switch {
		case ready:
			c.Ready--
		case mark == claimed:
			c.Leased--
		case w.gate == nil:
		case w.gated(i).hold > open:
			c.KeyWaiting--
		case w.gated(i).hold == unread && w.gated(i).ready:
			c.Unadmitted--
		}
	}
	return c
}
