package suspect

const (
	// roundNanos is the time between the rereads of a startup. They are few, because each one scans whole files.
	roundNanos = ConfirmNanos / 2
	// roundsMax limits the rereads of a startup to one minute while their results keep changing.
	roundsMax = 7
)

// Rounds paces the rereads of code that may block, as at startup. Its time starts at 0, and counts only the pauses.
type Rounds struct {
	// Sleep blocks for some nanoseconds. It is nil with a simulated disk, for which no time passes during startup.
	Sleep func(nanos int64)

	now   int64
	count int
}

// Now returns the time to pass to Watch.Fail.
func (r *Rounds) Now() int64 { return r.now }

// Next waits until the next reread is due: after 1 second, so that a brief fault costs little, and then after 10, 20
// and so on. It returns false if the caller should give up.
func (r *Rounds) Next() bool {
	if r.count++; r.count > roundsMax {
		return false
	}
	if r.Sleep == nil {
		r.now += ConfirmNanos
		return true
	}
	due := max(RereadNanos, int64(r.count-1)*roundNanos)
	r.Sleep(due - r.now)
	r.now = due
	return true
}
