package balance

import (
	"math"
	"time"
)

const (
	// A move must pay off in each of the last Periods periods. Together they are short enough to react within a
	// minute, and a burst that ends within 10 seconds can't reach all of them.
	Period  = int64(10 * time.Second)
	Periods = 3

	// longTime is the time constant of the long average, which spans many bursts.
	longTime = int64(time.Hour)
)

// PeriodAt returns the number of the period that contains a monotonic time.
func PeriodAt(now int64) int32 { return int32(now / Period) }

// Work is a number of operations per second.
type Work struct {
	Recent [Periods]float32 // in each of the last periods, newest first
	Long   float32          // the long average
}

func (w *Work) add(other *Work, sign float32) {
	for i := range w.Recent {
		w.Recent[i] += sign * other.Recent[i]
	}
	w.Long += sign * other.Long
}

// mean returns the average of the recent periods.
func (w *Work) mean() (mean float32) {
	for _, rate := range w.Recent {
		mean += rate / Periods
	}
	return mean
}

// History records the work of a partition or a shard. The zero value has seen none.
type History struct {
	period  int32
	current float32 // the operations in that period so far
	before  Work
}

// Add records operations. Those of a period that has been closed count for the current one.
func (h *History) Add(period int32, operations float32) {
	if period > h.period {
		*h = History{period: period, before: h.Before(period)}
	}
	h.current += operations
}

// Before returns the work up to the start of a period.
func (h *History) Before(period int32) Work {
	passed := int(period - h.period)
	if passed <= 0 {
		return h.before
	}
	const weight = float64(Period) / float64(longTime)
	rate := h.current / float32(Period/int64(time.Second))
	long := float64(h.before.Long) + weight*float64(rate-h.before.Long)
	w := Work{Long: float32(long * math.Pow(1-weight, float64(passed-1)))}
	if passed <= Periods {
		w.Recent[passed-1] = rate
		copy(w.Recent[passed:], h.before.Recent[:])
	}
	return w
}
