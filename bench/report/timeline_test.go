package report

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestTimelineShowsAStallAndNoPeakAfterALateTick(t *testing.T) {
	series := func(values ...int64) func() int64 {
		return func() (v int64) {
			v, values = values[0], values[1:]
			return v
		}
	}
	ticks := make(chan time.Time)
	stop := RecordTimeline(ticks, series(0, 1e9, 2e9, 4e9, 4.001e9, 5e9),
		series(0, 100, 100, 300, 350, 420))
	for range 5 {
		ticks <- time.Time{}
	}
	r := Result{Usage: Usage{Timeline: stop()}}
	if want := (Timeline{100, 0, 100, 120}); !slices.Equal(r.Timeline, want) {
		t.Errorf("%v, want %v", r.Timeline, want)
	}
	var text strings.Builder
	if err := r.WriteTable(&text); err != nil ||
		!strings.Contains(text.String(), "slowest 0, median 100, fastest 120 records/s") {
		t.Errorf("%v:\n%s", err, &text)
	}
}
