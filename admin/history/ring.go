package history

import "time"

// ring holds one value for each recent step. Slot n covers the interval (n, n+1], in steps.
type ring struct {
	step   time.Duration
	values []float32
}

func (r *ring) span() time.Duration { return r.step * time.Duration(len(r.values)) }

func (r *ring) slot(t time.Duration) int { return int((t - 1) / r.step) }

// fill records the interval between two samples. A rate is taken as constant over the interval, and
// each slot stores its mean. A gauge is interpolated linearly from before, and each slot stores its
// final value.
func (r *ring) fill(from, to time.Duration, before, value float64, rate bool) {
	last := r.slot(to)
	for n := max(r.slot(from+1), last-len(r.values)+1); n <= last; n++ {
		at, begin := &r.values[n%len(r.values)], time.Duration(n)*r.step
		end := min(begin+r.step, to)
		weight := float64(to-end) / float64(to-from)
		if rate {
			before, weight = float64(*at), float64(max(from-begin, 0))/float64(end-begin)
		}
		*at = float32(value + weight*(before-value))
	}
}

func (r *ring) read(from, to time.Duration) (values []float32) {
	last := r.slot(to)
	for n := max(r.slot(from), last-len(r.values)+1); n <= last; n++ {
		values = append(values, r.values[n%len(r.values)])
	}
	return values
}
