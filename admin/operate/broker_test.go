package operate

import (
	"slices"
	"testing"

	"github.com/pulsemq/pulsemq/admin/report"
)

func TestSlowRequestsDoNotHideOtherEvents(t *testing.T) {
	events := slices.Concat(slices.Repeat([]report.Event{{Message: report.SlowRequestMessage}}, 100),
		slices.Repeat([]report.Event{{Message: "a topic was created"}}, 100))
	for _, c := range []struct {
		limit       uint
		slowOnly    bool
		slow, other int
	}{{0, false, 0, 0}, {1, false, 0, 1}, {50, false, 5, 45}, {50, true, 50, 0}, {500, true, 100, 0}} {
		counts := map[bool]int{}
		for _, e := range SelectEvents(events, c.limit, c.slowOnly) {
			counts[e.Message == report.SlowRequestMessage]++
		}
		if counts[true] != c.slow || counts[false] != c.other {
			t.Errorf("got %d slow requests and %d other events, want %+v", counts[true], counts[false], c)
		}
	}
}
