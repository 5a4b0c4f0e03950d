package window

// ExhaustedBy counts the jobs that wait for another attempt, and would get none with a lower limit.
func (w *Window) ExhaustedBy(limit uint16) (jobs int64) {
	for i, to := w.slots(w.Low(), w.next); i < to; i++ {
		r := w.peek(i)
		if waits := !r.state.ended() && r.state != Reserved && r.mark != leased && r.mark != settling; waits && w.exhausted(i, limit) {
			jobs++
		}
	}
	return jobs
}
