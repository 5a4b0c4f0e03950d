package window

// A record whose worker disconnected may have crashed the worker, or only shared it with one that did. It
// is marked to run alone if that happens twice in a row, or if its next attempt is its last.

// notAlone is the fencing token of a crashMark for a record that need not run alone.
const notAlone = 1

// crashMark returns the op that tells the next leader about a crash. It is a stored lease without an end
// (hand_off.go), so the worker may still report an outcome.
func (w *Window) crashMark(i slot) Op {
	r := w.peek(i)
	op := Op{Kind: HandOff, Base: r.offset, Next: r.offset + 1, Attempts: r.attempts}
	if !w.is(classAlone, i) {
		op.Identity = notAlone
	}
	return op
}

// noteCrash is called for a record whose delivery has ended without an outcome.
func (w *Window) noteCrash(i slot, attemptsMax uint16) {
	if w.is(classAlone, i) {
		w.aloneFrom = w.offsetOf(i) + 1
	}
	attemptsMax = w.attemptsMax(w.history(i)|interrupted, attemptsMax)
	next := int(w.peek(i).attempts) + 1
	w.setAlone(i, next == int(attemptsMax) || w.is(classCrashed, i) && (attemptsMax == 0 || next < int(attemptsMax)))
	w.block(i).put(classCrashed, i, true)
}

// clearCrash is called for a record whose worker has survived it.
func (w *Window) clearCrash(i slot) {
	if w.is(classCrashed, i) {
		w.block(i).put(classCrashed, i, false)
		w.setAlone(i, false)
	}
}

func (w *Window) setAlone(i slot, alone bool) {
	ready := w.setReady(i, false)
	w.block(i).put(classAlone, i, alone)
	w.setReady(i, ready)
}

// ReadyAlone returns the number of ready records that must run alone.
func (w *Window) ReadyAlone() int { return w.readyAlone }

// Suspects returns the number of unfinished records that must run alone.
func (w *Window) Suspects() (records int) {
	for i := range w.all(classAlone) {
		if !w.peek(i).state.ended() {
			records++
		}
	}
	return records
}

// NextAlone returns the offset of such a record that the limits don't pass over. The search starts after
// the last record that crashed its worker again, so that the others get their turns first.
func (w *Window) NextAlone(limits *ClaimLimits) (offset int64, found bool) {
	first := w.startAt(w.first, limits)
	for _, from := range [...]slot{max(first, w.slotOf(w.aloneFrom)), first} {
		for i := w.nextOf(classAlone, from); i < w.high; i = w.nextOf(classAlone, i+1) {
			if w.is(classReady, i) && (limits.AttemptsBelow == 0 || int(w.peek(i).attempts) < limits.AttemptsBelow) {
				return w.offsetOf(i), true
			}
		}
	}
	return 0, false
}

// Running reports whether a record is claimed, or leased to the holder.
func (w *Window) Running(offset int64, holder uint32) bool {
	i, ok := w.lookup(offset)
	return ok && (w.at(i).mark == claimed || w.at(i).mark == leased && w.at(i).tag == holder)
}

// HasLeases reports whether a holder has a lease for which it has not reported an outcome.
func (w *Window) HasLeases(holder uint32) bool {
	for i := range w.all(classLeased) {
		if r := w.at(i); r.mark == leased && r.tag == holder {
			return true
		}
	}
	return false
}
