package window

// A failing record has had an attempt, and is neither settled nor dead. Its attempt may still be running.

// OldestFailing returns the offset of the first failing record, or of the first that waits to be dead-lettered.
func (w *Window) OldestFailing() (offset int64, found bool) {
	return w.firstWhere(func(_ slot, r *record) bool { return r.state == DeadLettering || r.attempts > 0 && !r.state.ended() })
}

// OldestDead returns the offset of the first dead record that can be requeued or archived.
func (w *Window) OldestDead() (offset int64, found bool) {
	if !w.Sparse || w.Requeueable() == 0 {
		return 0, false
	}
	return w.firstWhere(func(_ slot, r *record) bool { return r.state == Dead })
}

// HasFailedBelow reports whether a job below an offset is dead, archived, or waiting to be dead-lettered.
func (w *Window) HasFailedBelow(offset int64) bool {
	if len(w.deadRanges) > 0 && w.deadRanges[0].base < offset {
		return true
	}
	if _, archived := w.Spans.Find(0, offset); archived {
		return true
	}
	first, found := w.firstWhere(func(_ slot, r *record) bool { return r.state == Dead || r.state == DeadLettering })
	return found && first < offset
}

// OldestBetweenAttempts returns the offset of the first record that TakeBetweenAttempts would take.
func (w *Window) OldestBetweenAttempts(attemptsMax uint16) (offset int64, found bool) {
	return w.firstWhere(func(i slot, r *record) bool { return w.isBetweenAttempts(i, r, attemptsMax) })
}

// TakeBetweenAttempts marks the failing records in [from, next) that wait for a delay or for a worker, so that an op
// can end them. It calls each for every record.
func (w *Window) TakeBetweenAttempts(from, next int64, attemptsMax uint16, each func(offset int64, attempts uint16)) {
	for i, to := w.slots(from, next); i < to; i++ {
		if w.isBetweenAttempts(i, w.peek(i), attemptsMax) {
			r := w.at(i)
			w.set(i, r, r.state, closing, false)
			each(r.offset, r.attempts)
		}
	}
}

func (w *Window) isBetweenAttempts(i slot, r *record, attemptsMax uint16) bool {
	if r.mark == backingOff {
		return r.attempts > 0 && !w.exhausted(i, attemptsMax) // otherwise, Expire ends it
	}
	return r.attempts > 0 && r.mark == free && (r.state == Available || r.state == Delayed)
}

func (w *Window) firstWhere(matches func(slot, *record) bool) (offset int64, found bool) {
	for i := w.low; i < w.high; i++ {
		if r := w.peek(i); matches(i, r) {
			return r.offset, true
		}
	}
	return 0, false
}
