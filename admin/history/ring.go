package history

import "time"

// ring has a value for each of the last steps. Slot n is the time above n steps up to n+1.
type ring struct {
	step   time.Duration
	values []float32
}

func (r *ring) span() time.Duration { return r.step * time.Duration(len(r.values)) }

func (r *ring) slot(t time.Duration) int { return int((t - 1) / r.step) }

// fill says what the value was between two samples. A slot that has begun before takes the new
// value, or the mean of both over time.
func (r *ring) fill(from, to time.Duration, value float64, mean bool) {
	last := r.slot(to)
	for n := max(r.slot(from+1), last-len(r.values)+1); n <= last; n++ {
		at, begin := &r.values[n%len(r.values)], time.Duration(n)*r.step
		before := 0.0
		if mean && from > begin {
			before = float64(from-begin) / float64(min(to-begin, r.step))
		}
		*at = float32(before*float64(*at) + (1-before)*value)
	}
}

func (r *ring) read(from, to time.Duration) (values []float32) {
	last := r.slot(to)
	for n := max(r.slot(from), last-len(r.values)+1); n <= last; n++ {
		values = append(values, r.values[n%len(r.values)])
	}
	return values
}
