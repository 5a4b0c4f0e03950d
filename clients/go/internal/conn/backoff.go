package conn

import (
	"math/rand/v2"
	"time"
)

// Backoff is the delay after consecutive failures. It doubles from Min to Max. Half of it is random
// jitter, so that clients that failed together do not retry together.
type Backoff struct {
	Min, Max time.Duration
}

// After returns the delay after the given number of failures, counting from 1.
func (b Backoff) After(failures int) time.Duration {
	d := b.Min
	for i := 1; i < failures && d < b.Max; i++ {
		d *= 2
	}
	d = min(d, b.Max)
	return d/2 + rand.N(d/2+1)
}

// AtMax reports whether the delay has stopped growing after the given number of failures.
func (b Backoff) AtMax(failures int) bool { return failures > 0 && b.Max>>(failures-1) <= b.Min }
