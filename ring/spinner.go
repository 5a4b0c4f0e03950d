package ring

import "time"

// spinMin is the shortest spin that is worth the cost of reading the clock.
const spinMin = 2 * time.Microsecond

// SpinMax is the longest adaptive spin. It is long enough to include an fsync on a fast disk.
const SpinMax = 250 * time.Microsecond

// Spinner adapts how long a thread spins before it parks. The time doubles when a spin finds work,
// or when a park was so short that a longer spin would have. It halves otherwise.
type Spinner struct {
	Limit   time.Duration
	current time.Duration // 0, or between spinMin and Limit
}

// Time is how long the next spin may take.
func (s *Spinner) Time() time.Duration { return s.current }

// Succeeded records a spin that found work.
func (s *Spinner) Succeeded() { s.current = min(s.Limit, max(spinMin, 2*s.current)) }

// Parked records the total wait after a spin that found no work.
func (s *Spinner) Parked(waited time.Duration) {
	if waited < s.Limit {
		s.Succeeded()
	} else if s.current /= 2; s.current < spinMin {
		s.current = 0
	}
}
