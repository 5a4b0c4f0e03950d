package ring

import "time"

// spinFloor is below what a spin is not worth its clock readings.
const spinFloor = 2 * time.Microsecond

// Spinner says how long a thread spins before it parks. That doubles when a spin found work, or
// when a park was so short that spinning would have; it halves when a spin was in vain.
type Spinner struct {
	Limit   time.Duration
	current time.Duration // 0, or between spinFloor and Limit
}

// Time is how long the next spin may take.
func (s *Spinner) Time() time.Duration { return s.current }

// Paid notes a spin that found work.
func (s *Spinner) Paid() { s.current = min(s.Limit, max(spinFloor, 2*s.current)) }

// Parked notes how long the thread has waited in all, when its spin found none.
func (s *Spinner) Parked(waited time.Duration) {
	if waited < s.Limit {
		s.Paid()
	} else if s.current /= 2; s.current < spinFloor {
		s.current = 0
	}
}
