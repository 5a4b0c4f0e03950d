package report

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// Timeline is the rate of records in each whole second of a run.
type Timeline []float64

// RecordTimeline calls count at each tick until stop is called. It divides by the elapsed time on
// the clock, which is in nanoseconds, so a late tick does not cause a spike.
func RecordTimeline(ticks <-chan time.Time, clock, count func() int64) (stop func() Timeline) {
	done := make(chan Timeline)
	last, before := clock(), count()
	go func() {
		var rates Timeline
		for {
			select {
			case done <- rates:
				return
			case <-ticks:
				now, records := clock(), count()
				if took := time.Duration(now - last); took >= time.Second/2 {
					rates = append(rates, math.Round(float64(records-before)/took.Seconds()))
					last, before = now, records
				}
			}
		}
	}()
	return func() Timeline { return <-done }
}

// summary describes how much a nonempty timeline varies.
func (t Timeline) summary() string {
	return fmt.Sprintf("slowest %s, median %s, fastest %s records/s", Grouped(int64(slices.Min(t))),
		Grouped(int64(Median(t))), Grouped(int64(slices.Max(t))))
}
